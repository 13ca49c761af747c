services:
  proxy:
    extends: {file: common.yaml, service: base}
    environment: {WHO: proxy}
    user: "1234:999"
    networks: [public]
    deploy:
      resources:
        limits: {cpus: "0.5", memory: 64M}

  resolver:
    image: witness:1
    environment: {WHO: resolver, PORT: 18100, DNS_ADDRESS: "${HOST_IP}"}
    network_mode: host

  # It fails at first, and counts its runs.
  retry:
    image: witness:1
    entrypoint: [sh, -c, "echo run >>/mnt/runs; [ $$(wc -l </mnt/runs) -gt 1 ] && exec witness"]
    environment: {WHO: retry}
    volumes: ["${HOST_DIR}/retry:/mnt"]
    restart: on-failure

  once:
    image: witness:1
    entrypoint: [sh, -c, "echo run >>/mnt/runs"]
    volumes: ["${HOST_DIR}/once:/mnt"]

networks:
  public: {external: true}
