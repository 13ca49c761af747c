services:
  gallery:
    image: "app:${gallery.image}"
    profiles: [${gallery.removed}]
    restart: always
    labels: {app: gallery}
    volumes: [uploads:/uploads]
    healthcheck: {test: [CMD, check], interval: 20s}
    deploy: {update_config: {order: start-first}}
  idle:
    image: app:1
    scale: 0
volumes:
  uploads:
    x-mainstay: {shared: ${gallery.shared}}
