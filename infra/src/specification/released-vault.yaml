# The confidential example of 34d856f3.
tosca_definitions_version: tosca_simple_yaml_1_3
metadata: { template_name: vault }
description: Keys leave the proxies only for machines whose memory their hosts cannot read.
imports: [ infra_types.yaml ]

topology_template:
  node_templates:
    operators:
      type: sublet.nodes.Operator

    enclave:
      type: sublet.nodes.Worker
      properties: { image: debian-12, ports: [ "8443" ] }
      capabilities:
        host: { properties: { num_cpus: 4, mem_size: 8 GiB, disk_size: 20 GiB } }
        tee: { properties: { kind: sev-snp } }
      requirements:
        - operated_by: operators

    keeper:
      type: sublet.nodes.Worker
      properties: { image: debian-12, ports: [ "7443" ] }
      capabilities:
        host: { properties: { num_cpus: 1, mem_size: 1 GiB, disk_size: 10 GiB } }
      requirements:
        - operated_by: operators

    workers:
      type: sublet.nodes.Group
      properties: { workers: 12 }
      requirements:
        - composed_of: enclave

    proxies:
      type: sublet.nodes.Proxy
      properties: { workers: 3 }
      requirements:
        - composed_of: keeper

    worker-tests:
      type: sublet.nodes.Validator
      properties: { tests: [ tcp 8443 ] }
      requirements:
        - validates: workers

    proxy-tests:
      type: sublet.nodes.Validator
      properties: { tests: [ tcp 7443 ] }
      requirements:
        - validates: proxies

  policies:
    - stake: { type: sublet.policies.Stake, properties: { seat: 500 CTK, least_seats: 1 } }
    - lot: { type: sublet.policies.Decentralization, properties: { most_operators: 50, epoch: 7d } }
