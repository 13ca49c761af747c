name: shop
services:
  web:
    image: busybox:1
    command: [sh, -c, ". /config/web.conf; exec httpd -f -p $$listen -h $$root"]
    restart: unless-stopped
    stop_grace_period: 1s
    environment:
      API_URL: http://api:9000
    volumes:
    - ./web.conf:/config/web.conf:ro
    ports:
    - 8000:8080
    networks: [front]
    x-mainstay:
      host: shop.example.com
      port: 8080
  api:
    image: busybox:1
    entrypoint: [sh, -c]
    command: ["exec httpd -f -p $$LISTEN -h /bin"]
    restart: unless-stopped
    stop_grace_period: 1s
    environment:
      LISTEN: 0.0.0.0:9000
      DB_ADDRESS: db:5432
    secrets: [password]
    networks: [front, back]
    depends_on: [db]
  db:
    image: busybox:1
    command: [sh, -c, "dd if=/dev/zero of=/dev/null bs=64M count=1 && exec httpd -f -p 5432"]
    stop_grace_period: 1s
    mem_limit: 256m
    networks: [back]
networks:
  front:
  back:
secrets:
  password: {file: ./password.txt}
