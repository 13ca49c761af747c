x-laravel: &laravel
  build: {context: ., target: app}
  image: notes-app
  env_file: .env
  restart: unless-stopped
  volumes: [storage:/var/www/html/storage]
  depends_on:
    db: {condition: service_healthy}

services:
  nginx:
    build: {context: ., target: web}
    restart: unless-stopped
    ports: ["8080:80"]
    depends_on: [app]
  app:
    <<: *laravel
  queue:
    <<: *laravel
    user: www-data
    command: php artisan queue:work --tries=3
    stop_signal: SIGTERM
  scheduler:
    <<: *laravel
    user: www-data
    command: php artisan schedule:work
  db:
    image: mariadb:10.11
    restart: unless-stopped
    environment:
      MARIADB_DATABASE: ${DB_DATABASE}
      MARIADB_USER: ${DB_USERNAME}
      MARIADB_PASSWORD: ${DB_PASSWORD}
    volumes: [dbdata:/var/lib/mysql]
    healthcheck:
      test: [CMD, mariadb-admin, ping, -h, 127.0.0.1]
      interval: 10s
      start_period: 60s

volumes:
  dbdata:
  storage:
