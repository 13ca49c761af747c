services:
  base:
    image: busybox:1
    command: [sleep, "3600"]
    stop_signal: SIGKILL
