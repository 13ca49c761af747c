# Commits on top of blogProject, and what their plans must say. See blogEdit.

# The keys of a service
limits:
  web: "mem_limit: 512m; cpus: 0.5; shm_size: 1g; pids_limit: 9; ulimits: {nofile: 99}"
  want: [cpus set to 0.5, mem_limit set to "512m", shm_size set to "1g", ulimits.nofile set to 99]
restart:
  web: "restart: on-failure:3; stop_grace_period: 1m; pull_policy: always"
  want: ['restart "no" → "on-failure:3"', stop_grace_period set to "1m"]
security:
  web: "privileged: true; cap_add: [NET_ADMIN]; security_opt: [seccomp=unconfined, label=disable]"
  want: ['security_opt set to ["seccomp=unconfined","label=disable"]']
secret word in a command:
  web: 'command: [run, "${PASSWORD}"]'
  want: ['command set to ["run","(hidden)"]']
names:
  web: "container_name: site; hostname: www; networks: {default: {aliases: [blog]}}"
  want: [container_name set to "site", 'networks.default.aliases set to ["blog"]']
resolver:
  web: "dns: [192.0.2.1]; extra_hosts: [a_b=192.0.2.2]; dns_opt: [ndots:2]"
  want: ['dns set to ["192.0.2.1"]', 'extra_hosts set to ["a_b=192.0.2.2"]']
ports:
  web: 'ports: ["8080:80", "127.0.0.1:53:53/udp"]'
  want: ["compose.yaml:4\nports set to [\"8080:80\",\"127.0.0.1:53:53/udp\"]\n\n"]
replicas:
  web: 'ports: ["8080:80"]; deploy: {replicas: 2, update_config: {order: start-first}}'
  want: [deploy.replicas 1 → 2, 'ports set to ["8080:80"]', deploy.update_config.order set to "start-first"]
no replicas:
  web: "scale: 0"
  want: [service my_blog/web loses its last replica]
placement:
  web: "platform: linux/amd64; deploy: {placement: {constraints: [node.labels.a != b]}}"
  want: ['deploy.placement.constraints set to ["node.labels.a != b"]', platform set to "linux/amd64"]
devices:
  web: "devices: [/dev/dri]; gpus: all; tmpfs: [/tmp]; labels: {team: a}; user: app"
  want: ['gpus set to [{"count":"all"}]', labels.team set to "a"]
host network:
  web: "network_mode: host"
  want: [network_mode set to "host"]
Traefik:
  db: >-
    expose: [80]; labels: [traefik.enable=true, traefik.http.routers.a.rule=Host(`a.lan`),
    traefik.http.routers.a.middlewares=z, traefik.http.middlewares.z.redirectscheme.scheme=https]
  want:
    - labels.traefik.http.routers.a.middlewares set to "z"
    - labels.traefik.http.middlewares.z.redirectscheme.scheme set to "https"
depends_on:
  edits: ["[main_db]", "{main_db: {condition: service_healthy}}"]
  want: [depends_on.main_db "service_started" → "service_healthy"]
host:
  edits: [blog.example, www.example]
  want: [x-mainstay.host "blog.example.com" → "www.example.com"]
no host:
  edits: ["x-mainstay: {host", "x-old: {host"]
  want: [x-mainstay.host removed (was "blog.example.com")]
mounts:
  edits: ["./data/uploads:/uploads", "./data/files:/uploads, ./conf:/c:ro, /cache"]
  want:
    - volumes[/uploads] "./data/uploads:/uploads" → "./data/files:/uploads"
    - volumes[/c] set to "./conf:/c:ro"
    - + volume my_blog/web:/cache
mounted file:
  edits: [gzip off, gzip on]
  want: [./site.conf changes]
password:
  edits: [hunter2, hunter3]
  want: [environment.PASSWORD changes (hidden)]
secret:
  db: "secrets: [db_pass]"
  edits: ["#top", "secrets: {db_pass: {environment: PASSWORD}}"]
  want: ['secrets[/run/secrets/db_pass] set to "db_pass"']
network:
  db: "networks: [default, back]"
  edits: ["#top", "networks: {back: {internal: true}}"]
  want: ['networks set to ["back","default"]', + network my_blog/back]
shared network:
  edits: ["#service", "log_shipper: {image: s, network_mode: 'service:main_db'}"]
  want: ['services.log_shipper.network_mode set to "service:main_db"']
migration:
  edits: ["#service", "migrate: {image: m}", "[main_db]", "{migrate: {condition: service_completed_successfully}}"]
  want: [depends_on.migrate set to "service_completed_successfully"]
mode:
  db: "deploy: {mode: replicated-job}"
  want: ["deploy.mode \"replicated\" → \"replicated-job\"\n\n"]

# The project and its volumes
comment:
  edits: ["services:\n", "# a blog\nservices:\n"]
  want: [No changes]
node:
  edits: [n1, n2]
  want:
    - x-mainstay.node "n1" → "n2"
    - my_blog/db_data moves from node n1 to node n2
    - "moves from node n1 to node n2, but its host paths are not copied: copy /srv/media yourself"
adopt:
  edits: ["{node: n1}", "{node: n1, adopt: true, directory: /srv/blog}"]
  want: [x-mainstay.adopt set to true]
drain:
  manifest: "{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {taints: [{key: a, effect: NoExecute}]}}"
  want: [service my_blog/web loses its last replica]
backup:
  edits: ["db_data: {}", "db_data: {x-mainstay: {backup: {stop: true}}}"]
  want: [x-mainstay.backup.stop set to true]
external volume:
  edits: ["#volume", "old: {external: true}"]
  want: [volumes.old.external set to true]
external network:
  web: "networks: [default, proxy]"
  edits: ["#top", "networks: {proxy: {external: true}}"]
  want: ["project my_blog: can reach the containers on the Docker network proxy"]
external network without a node:
  edits:
    [my_blog, news, "{node: n1}", "{}", "/srv/media:/media, ", "", "#top", "networks: {default: {external: true}}"]
  want: ["project news may run on any node: if Docker has its external network on one, add `x-mainstay: {node: NAME}`"]
one service, several objects:
  edits: ["x-mainstay: {host: blog.example.com}", "hostname: www"]
  want: ["Changes 1 service to change, 1 service unchanged"]
renamed volume:
  edits: [db_data, pg_data]
  want: ["Rename-Volume: my_blog/db_data my_blog/pg_data", "Delete-Volume: my_blog/db_data"]
renamed project:
  edits: [my_blog, news]
  want: [with project my_blog and everything in it, "Rename-Volume: my_blog/./data news/./data"]

# Trailers
deleted volume:
  edits: [db_data, pg_data]
  message: "Delete-Volume: my_blog/db_data"
  want: [DELETES THE DATA of volume my_blog/db_data]
deleted directory:
  edits: ["./data/uploads:/uploads, ", ""]
  message: "Delete-Volume: my_blog/./data"
  want: ["my_blog/./data (no size limit on n1): deleted immediately"]
restore:
  message: "Restore-Volume: my_blog/db_data@latest"
  want: [the cluster has no backups]
restore of a volume with a name:
  edits: ["db_data: {}", "db_data: {name: pg}"]
  message: "Restore-Volume: my_blog/db_data@latest"
  want: [the cluster has no backups]
misspelt restore:
  message: "Restore-Volume: my_blog/db_dta@latest"
  want: ["the project has no such volume; it has my_blog/db_data, my_blog/./data"]
rename of a declared volume:
  edits: ["#volume", "pg_data: {}"]
  message: "Rename-Volume: my_blog/db_data my_blog/pg_data"
  want: ["volume my_blog/db_data is still declared: remove it\n"]

# Policies
baseline:
  web: >-
    ports: ["81:80"]; pid: host; sysctls: {kernel.sem: "1"}; cpu_shares: 2048; devices: [/dev/a];
    security_opt: [seccomp=unconfined, apparmor=unconfined, label=disable]; cap_add: [SYS_ADMIN]
  manifest: |
    apiVersion: v1
    kind: Namespace
    metadata: {name: my-blog, labels: {pod-security.kubernetes.io/enforce: baseline}}
  want:
    - "services.web.pid: must not be host"
    - "services.web.ports[0]: must be replaced with expose"
    - "services.web.volumes[2]: must be replaced with a named volume"
restricted:
  manifest: |
    apiVersion: v1
    kind: Namespace
    metadata: {name: my-blog, labels: {pod-security.kubernetes.io/enforce: restricted}}
  want: ["services.main_db: needs the level baseline"]
quota:
  web: "mem_limit: 2g; cpus: 1"
  manifest: |
    apiVersion: v1
    kind: ResourceQuota
    metadata: {name: r, namespace: my-blog}
    spec: {hard: {memory: 1Gi, cpu: 1, pods: 1}}
  want: ["requires cpus, mem_limit: add these to the service", 1 for service my_blog/web]
limit range:
  web: "mem_limit: 2g; cpus: 1"
  manifest: |
    apiVersion: v1
    kind: LimitRange
    metadata: {name: r, namespace: my-blog}
    spec:
      limits:
        - {type: Container, max: {memory: 1Gi}, min: {cpu: 100m}}
        - {type: PersistentVolumeClaim, min: {storage: 2Gi}}
  want: [set mem_limit accordingly, reserves no cpu, with x-mainstay.size]

# Mistakes
no node:
  edits: ["{node: n1}", "{}"]
  want: ["blog/compose.yaml:9:71: services.web.volumes[2]: this keeps project my_blog on one node"]
no node, with a manifest:
  edits: ["{node: n1}", "{}"]
  manifest: "{apiVersion: v1, kind: Namespace, metadata: {name: my-blog}}"
  want: [": host paths, external volumes or adopt keep project my_blog on one node"]
invalid node:
  edits: [n1, N_1]
  want: ["x-mainstay.node: must be"]
external secret:
  db: "secrets: [a]; configs: [b]"
  edits: ["#top", "secrets: {a: {external: true}}\nconfigs: {b: {external: true}}"]
  want: ["replace `external` with a `file`"]
schedule:
  edits: ["db_data: {}", "db_data: {x-mainstay: {backup: {schedule: often}}}"]
  want: ["volumes.db_data.x-mainstay.backup.schedule: must be"]
same port:
  web: "ports: ['81:80']; scale: 2"
  db: "ports: ['81:80']; scale: 2"
  want: [also requested by service my_blog/main_db, publish another port]
invalid image:
  edits: ["web:1", "Web::1"]
  want: ["services.web.image: is not a valid image"]
invalid values:
  web: >-
    working_dir: a; stop_signal: NOPE; cpuset: x; user: 'a:b:c'; sysctls: {'a b': '1'}; dns_search: ['a b'];
    environment: {'a=b': c}; annotations: {'a b': c}; tmpfs: [tmp]; devices: ['/dev/a:b']; ulimits: {x: 1};
    cap_add: [NOPE]; mem_limit: 1k; hostname: 'a b'; domainname: 'a b'; mem_reservation: 1g; group_add: ['a b'];
    device_cgroup_rules: [x]; cpu_shares: 1
  want: ["services.web.mem_limit: must be", "services.web.user: must be", "services.web.dns_search: must be"]
