x-app: &app
  image: IMAGE
  pull_policy: always
  environment: {DEPLOYED: "NUMBER"}
  depends_on: {migrate: {condition: service_completed_successfully}}
  restart: unless-stopped
services:
  web:
    <<: *app
    command: /app/web
    x-mainstay: {host: shop.test, port: 8080}
  worker:
    <<: *app
    command: /app/worker
  migrate:
    <<: *app
    command: /app/migrate
    depends_on: [db]
    restart: "no"
  db:
    image: postgres:15
    user: postgres
    restart: unless-stopped
    environment: {PGDATA: /tmp/data}
    volumes: [db:/tmp]
volumes: {db: {}}
