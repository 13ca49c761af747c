# Flags of `mainstay server`. Copy this file to /etc/mainstay/server.yaml and edit it. Then run:
#   systemctl enable --now mainstay-server
# `mainstay server --help --verbose` lists all flags. Put secrets such as MAINSTAY_TOKEN and MAINSTAY_GIT_TOKEN into
# /etc/mainstay/server.env, with mode 600.

# On the first server: the repository to follow. It is a path, or an https:// or ssh:// URL.
repo: https://git.example.com/ops/deploy.git

# On each additional server, in place of repo: a server to join. MAINSTAY_TOKEN needs a token with the role server.
#join: m1:7443

# The branch, and the directory with the manifests. By default: the repository's HEAD, and all of its files.
#branch: main
#path: clusters/production

# Credentials for a private repository: a token for https://, or a key for ssh://. Every server needs them.
#git-token-file: /etc/mainstay/git-token
#git-ssh-key: /etc/mainstay/git-key

# The key that decrypts the repository's Secrets, from `mainstay key create`. Every server needs it.
# Give the file mode 600. The systemd credential mainstay.key works, too.
#key-file: /etc/mainstay/mainstay.key

# The address at which agents and other servers reach this one.
#advertise: 192.0.2.1:7443

# A file with a token for the Git host, to set commit statuses and to comment on pull requests.
#forge-token: /etc/mainstay/forge-token

# The program that creates and deletes the machines of node pools. Every server needs it.
#node-provider: /usr/local/bin/hetzner-provider

# Let users sign in with OpenID Connect.
#oidc-issuer-url: https://login.example.com
#oidc-client-id: mainstay
