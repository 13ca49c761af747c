# An ordinary Compose project. It runs as it is under `docker compose up`, and under Mainstay.
# `make demo` builds its image.
services:
  api:
    image: hello:${VERSION:-1.0}
    restart: unless-stopped
    healthcheck:
      test: [CMD, /hello, check]
      interval: 5s

  web:
    image: hello:${VERSION:-1.0}
    restart: unless-stopped
    environment:
      GREETING: Hello from Compose
    ports:
      - 127.0.0.1:8090:8080
    depends_on:
      api: {condition: service_healthy}
