services:
  notes:
    image: "app:${notes.image}"
    profiles: [${notes.removed}]
    restart: always
    labels: {app: notes}
    env_file: .env
    environment: {LEVEL: "${level}"}
    volumes: ["./banner.txt:/etc/banner:ro"]
    x-mainstay: {${notes.restart}}
    healthcheck: {test: [CMD, check], interval: 20s}
  site:
    build: ../site
    profiles: [${site.removed}]
    restart: always
    labels: {app: site}
  idle:
    image: app:1
    scale: 0
