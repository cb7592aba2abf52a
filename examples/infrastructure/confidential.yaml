# Workers in confidential machines, which get a secret that their hosts cannot read.
# docs/workloads/confidential-workers.md has the commands.
tosca_definitions_version: tosca_simple_yaml_1_3
metadata: { template_name: vault }
description: Serves the fingerprint of a secret that key holders release only to attested machines.
imports: [ infra_types.yaml ]

topology_template:
  node_templates:
    operators:
      type: sublet.nodes.Operator

    enclave:
      type: sublet.nodes.Worker
      properties:
        image: confidential
        environment: { PORT: "8080" }
        user_data: |
          #!/bin/sh -e
          mkdir -p /data/www
          sha256sum </data/artifacts/secret >/data/www/fingerprint
          exec busybox httpd -f -p "$PORT" -h /data/www
      capabilities:
        host: { properties: { num_cpus: 1, mem_size: 256 MiB, disk_size: 1 GiB } }
        tee: { properties: { kind: sev-snp } }
      artifacts:
        secret: { type: sublet.artifacts.Encrypted, file: secret.txt }
      requirements:
        - operated_by: operators

    workers:
      type: sublet.nodes.Group
      properties: { workers: 2 }
      requirements:
        - composed_of: enclave

    worker-tests:
      type: sublet.nodes.Validator
      properties: { tests: [ http 8080 /fingerprint ] }
      requirements:
        - validates: workers

  policies:
    - stake: { type: sublet.policies.Stake, properties: { seat: 5 CTK } }
    - lot: { type: sublet.policies.Decentralization, properties: { most_operators: 50, epoch: 1h } }
    - pay: { type: sublet.policies.Pay, properties: { worker: 1 CTK } }
