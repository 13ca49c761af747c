# Flags of `mainstay agent`, a node that runs Pods. Copy this file to /etc/mainstay/agent.yaml and edit it. Then run:
#   systemctl enable --now mainstay-agent
# `mainstay agent --help --verbose` lists all flags. The first start needs a join token: put MAINSTAY_TOKEN=... into
# /etc/mainstay/agent.env, with mode 600.

# One server of the cluster. The agent discovers the others.
server: m1:7443

# The node's name, and the address at which servers and other nodes reach it.
#node-name: m2
#node-ip: 192.0.2.2

# Credentials for image registries, in the format of Docker's config.json.
#registry-config: /etc/mainstay/registries.json

# Do not read the HTTP responses of Pods from a packet socket.
#no-packet-capture: true

# CPU and memory that Pods may not request.
#system-reserved: cpu=500m,memory=1Gi
