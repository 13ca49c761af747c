# Each service writes what it sees to a file in /out. It crashes when it finds /out/crash-NAME.
x-service: &service
  image: life:latest
  restart: unless-stopped
  volumes: ["${HOST_DIR}:/out"]

services:
  setup:
    <<: *service
    command: sh -ec 'echo >>/starts; echo "start $$(wc -l </starts) of version $$(cat /version)" >/out/setup; exec sh /run-as setup'
  tunnel:
    <<: *service
    cap_add: [NET_ADMIN]
    command: sh -ec 'ip route add 192.0.2.0/24 dev eth0 table 200; echo >>/starts; echo "start $$(wc -l </starts)" >/out/tunnel; exec sh /run-as tunnel'
  seed:
    <<: *service
    restart: "no"
    command: sh -ec 'printf "ran " >>/out/seed'
  app:
    <<: *service
    networks: [site]
    labels: {homepage.name: "The $$(first) app", homepage.key: "${GREETING}"}
    environment: {GREETING: "${GREETING}"}
    command: sh -ec 'echo $$GREETING >/etc/index.html; httpd -p 8000 -h /etc; exec sh /run-as app'
  # Like nginx, it looks up the name only once.
  proxy:
    <<: *service
    networks: [site]
    depends_on: [app]
    command:
    - sh
    - -c
    - |
      trap exit TERM
      until address=$$(ping -c 1 -W 1 app | grep -oEm 1 '[0-9]+(\.[0-9]+){3}'); do sleep 0.2; done
      while :; do timeout 2 wget -qO /page http://$$address:8000 && cp /page /out/proxy; sleep 0.2; done

networks:
  site: {}
