# Flags of `mainstay up`, a cluster on one machine. Copy this file to /etc/mainstay/up.yaml and edit it. Then run:
#   systemctl enable --now mainstay-up
# `mainstay up --help --verbose` lists all flags. Put secrets such as MAINSTAY_GIT_TOKEN into /etc/mainstay/up.env, with
# mode 600.

# The repository to follow: a path, or an https:// or ssh:// URL.
repo: https://git.example.com/ops/deploy.git

# The branch, and the directory with the manifests. By default: the repository's HEAD, and all of its files.
#branch: main
#path: clusters/production

# Credentials for a private repository: a token for https://, or a key for ssh://.
#git-token-file: /etc/mainstay/git-token
#git-ssh-key: /etc/mainstay/git-key

# The key that decrypts the repository's Secrets, from `mainstay key create`.
# Give the file mode 600. The systemd credential mainstay.key works, too.
#key-file: /etc/mainstay/mainstay.key

# How often to poll a remote repository.
#poll: 15s

# The API listens on loopback. This address lets other machines join.
#listen: 0.0.0.0:7443

# CPU and memory that Pods may not request.
#system-reserved: cpu=500m,memory=1Gi
