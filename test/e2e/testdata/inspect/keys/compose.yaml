x-base: &base
  image: busybox:1
  command: [sleep, "3600"]
  stop_signal: SIGKILL

services:
  plain:
    extends: {file: base.yaml, service: base}
    scale: 1
  process:
    image: busybox:1
    pull_policy: never
    entrypoint: [sleep]
    command: ["3600"]
    environment: {A: b, EMPTY: ""}
    env_file: [web.env]
    working_dir: /etc
    user: "1000:1001"
    group_add: ["2000"]
    init: true
    tty: true
    stdin_open: true
    stop_signal: SIGINT
    stop_grace_period: 7s
    restart: unless-stopped
    labels: {team: shop}
    healthcheck: {test: [CMD, "true"], interval: 5s, timeout: 30s, retries: 4, start_period: 3s}
    logging: {driver: json-file, options: {max-size: 1m, max-file: "3"}}
  cpus:
    <<: *base
    cpus: 0.5
    mem_limit: 64m
    healthcheck: {disable: true}
  limits:
    <<: *base
    cpu_period: 50000
    cpu_quota: 25000
    cpu_shares: 512
    cpuset: "0"
    mem_limit: 64m
    mem_reservation: 32m
    memswap_limit: 96m
    mem_swappiness: 10
    oom_score_adj: 200
    pids_limit: 100
    shm_size: 16m
    ulimits: {nproc: 500, nofile: {soft: 1000, hard: 2000}}
  deploy:
    <<: *base
    deploy:
      replicas: 1
      resources:
        limits: {cpus: "0.5", memory: 64M}
        reservations: {cpus: "0.25", memory: 32M}
      restart_policy: {condition: on-failure, max_attempts: 3}
  confined:
    <<: *base
    cap_add: [CAP_SYS_NICE]
    cap_drop: [CAP_MKNOD]
    read_only: true
    runtime: runc
    security_opt: [no-new-privileges, seccomp=unconfined]
    devices: ["/dev/zero:/dev/nothing:r"]
    device_cgroup_rules: ["c 1:3 r"]
    sysctls: {net.core.somaxconn: "500"}
  host:
    <<: *base
    network_mode: host
    pid: host
    ipc: host
  network:
    <<: *base
    container_name: front
    hostname: www
    domainname: shop.example
    dns: [192.0.2.53]
    dns_opt: [attempts:1]
    dns_search: [shop.example]
    extra_hosts: ["legacy:192.0.2.1"]
    expose: ["9000"]
    links: ["plain:other"]
    networks: {default: {aliases: [site], priority: 1}}
    ports: [{target: 80, published: 18080, protocol: tcp, mode: host}]
  storage:
    <<: *base
    tmpfs: ["/run:size=1m"]
    secrets: [{source: token, target: key}]
    volumes:
      - data:/data
      - ./site:/site:ro
      - {type: volume, source: data, target: /again, read_only: true, volume: {nocopy: true}}
      - {type: bind, source: /usr/share, target: /share, read_only: true, bind: {propagation: rprivate}}
  borrower:
    <<: *base
    volumes: [{type: tmpfs, target: /scratch, tmpfs: {size: 1048576}}]
    volumes_from: ["storage:ro"]

volumes:
  data:
secrets:
  token: {file: token.txt}
