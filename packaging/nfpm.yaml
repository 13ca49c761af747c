# What package.sh tells nfpm. It adds the list of files.
name: mainstay
arch: ${ARCH}
version: ${VERSION}
version_schema: none
maintainer: The Mainstay authors <mainstay-cluster@users.noreply.github.com>
homepage: https://github.com/mainstay-cluster/mainstay
license: Apache-2.0
section: admin
priority: optional
description: |-
  keep a cluster of Docker hosts in sync with a Git repository
  Mainstay reads Kubernetes manifests from Git, runs them on plain Docker Engines,
  and serves the read-only part of the Kubernetes API. One binary is the control
  plane, the node agent and the CLI.
depends: [nftables, e2fsprogs]
recommends: [restic]
rpm:
  buildhost: mainstay # the real host name would make two builds differ
overrides:
  deb:
    suggests: [docker.io | docker-ce, openssh-client] # ssh is for backups over SFTP
    scripts:
      postinstall: packaging/debian/postinst
      preremove: packaging/debian/prerm
      postremove: packaging/debian/postrm
  rpm:
    suggests: [openssh-clients]
    scripts:
      postinstall: packaging/rpm/post
      preremove: packaging/rpm/preun
      postremove: packaging/rpm/postun
