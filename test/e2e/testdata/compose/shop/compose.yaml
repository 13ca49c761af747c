x-base: &base
  image: witness:${TAG}
  restart: unless-stopped

services:
  db:
    <<: *base
    image: witness:healthcheck
    container_name: shop_database
    hostname: pg
    user: postgres
    entrypoint: [sh, -c]
    command: ["sleep 1; exec witness"]
    environment:
      WHO: db
      NAMED: "1"
      PORT2: 5432
      PASSWORD: ${PASSWORD}
    shm_size: 128m
    volumes: ["data:/seed"]
    secrets: [token]
    networks:
      back: {aliases: [primary.db]}

  migrate:
    image: witness:${TAG}
    entrypoint: [sh, -c, "wget -qO /mnt/shared/migrated http://db:5432/who"]
    environment: [WHO=migrate]
    volumes: ["shared:/mnt/shared"]
    networks: [back]
    depends_on:
      db: {condition: service_healthy}

  api:
    <<: *base
    command: --url 'db://app:${PASSWORD}@db' '$$(WHO)' $$HOME
    env_file: api.env
    environment: {WHO: api, LIMITED: "1", OVERRIDDEN: compose, LEVEL: "${LEVEL:-info}", ABSENT: null}
    # It is healthy only once web runs, so web must not wait for that.
    healthcheck: {test: "wget -qO- http://web:8080/who", interval: 1s, timeout: 30s, retries: 100}
    working_dir: /etc/app
    init: true
    mem_limit: 96m
    cpus: 0.75
    pids_limit: 200
    ulimits: {nproc: 4000, memlock: {soft: 65536, hard: 131072}}
    volumes:
    - ./conf:/etc/app:ro
    - ./app.conf:/etc/app.conf:ro
    - shared:/mnt/shared:ro
    - {type: volume, source: empty, target: /seed, volume: {nocopy: true}}
    - ./uploads:/mnt/uploads
    networks: [back, default]
    depends_on:
      migrate: {condition: service_completed_successfully}

  web:
    <<: *base
    environment: {WHO: web, PORT2: 8081, STOP_FILE: /mnt/host/stopped}
    ports: ["8080", "18080-18081:8080-8081", "127.0.0.1:18090:8080", "18053:8080/udp"]
    read_only: true
    tmpfs: ["/scratch:size=8m,mode=1770"]
    cap_add: [NET_ADMIN]
    cap_drop: [MKNOD]
    security_opt: ["no-new-privileges:true"]
    group_add: [postgres]
    sysctls: {net.core.somaxconn: 777}
    devices: ["/dev/zero:/dev/extra"]
    stop_signal: SIGUSR1
    extra_hosts: ["legacy:${HOST_IP}", "host.docker.internal:host-gateway"]
    dns: ["${HOST_IP}"]
    volumes: ["${HOST_DIR}/made/by/docker:/mnt/host"]
    depends_on: [api]

  helper:
    <<: *base
    environment: {WHO: helper, PORT: 9000}
    network_mode: service:web

  debug:
    <<: *base
    profiles: [debug]
    environment: {WHO: debug}

volumes: {data: {}, shared: {}, empty: {}}
secrets:
  token: {file: secrets/token}
networks:
  back: {}
  default: {name: public}
