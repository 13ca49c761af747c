# An ordinary Compose project. It runs as it is under `docker compose up`, and under Mainstay.
# `make demo` builds its image.
services:
  visits:
    image: hello:${VERSION:-1.0}
    restart: unless-stopped
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, /hello, check]
      interval: 5s
    ports:
      - 127.0.0.1:8091:8080

  web:
    image: hello:${VERSION:-1.0}
    restart: unless-stopped
    environment:
      GREETING: Hello from Compose
    depends_on:
      visits: {condition: service_healthy}
    ports:
      - 127.0.0.1:8090:8080

volumes:
  data:
