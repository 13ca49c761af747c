x-rails: &rails
  build: .
  image: notes-rails
  env_file: .env
  restart: unless-stopped
  volumes: [storage:/rails/storage]
  depends_on:
    db: {condition: service_healthy}
    redis: {condition: service_started}

services:
  web:
    <<: *rails
    ports: ["3000:3000"]
  worker:
    <<: *rails
    command: bundle exec sidekiq -c 2
  db:
    image: postgres:15
    restart: unless-stopped
    environment:
      POSTGRES_DB: ${POSTGRES_DB}
      POSTGRES_USER: ${POSTGRES_USER}
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
    volumes: [pgdata:/var/lib/postgresql/data]
    healthcheck:
      test: [CMD-SHELL, "pg_isready -h 127.0.0.1 -U $$POSTGRES_USER"]
      interval: 10s
      start_period: 60s
  redis:
    image: redis:7
    restart: unless-stopped

volumes:
  pgdata:
  storage:
