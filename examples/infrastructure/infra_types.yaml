# The types of specifications, which `sublet infra` puts on chain: docs/workloads/applications.md tells of each.
# `sublet` knows them by heart. This file is for other tools that read TOSCA, and for who wants to look something up.
tosca_definitions_version: tosca_simple_yaml_1_3

capability_types:
  sublet.capabilities.WorkerSize:
    derived_from: tosca.capabilities.Container
    description: How large a worker is, beside num_cpus, mem_size and disk_size.
    properties:
      gpus: { type: integer, required: false, default: 0 }
      disk_iops: { type: integer, required: false, default: 0 }
      net_mbps: { type: integer, required: false, default: 0 }
  sublet.capabilities.Tee:
    derived_from: tosca.capabilities.Root
    description: A trusted execution environment that the worker's host has to have.
    properties:
      kind: { type: string, required: false, description: "only sev-snp can be verified" }
      key_holders: { type: list, required: false, entry_schema: { type: string }, description: the peer ids of their nodes }
      key_threshold: { type: integer, required: false, description: how many of them release a key; by default more than half }
      measurement: { type: string, required: false, description: of the image; written by sublet infra seal }
      seal: { type: string, required: false, description: the launch document and the encrypted shares; written likewise }
  sublet.capabilities.Operates:
    derived_from: tosca.capabilities.Root
  sublet.capabilities.Composes:
    derived_from: tosca.capabilities.Root
  sublet.capabilities.Tested:
    derived_from: tosca.capabilities.Root

relationship_types:
  sublet.relationships.OperatedBy:
    derived_from: tosca.relationships.Root
    valid_target_types: [ sublet.capabilities.Operates ]
  sublet.relationships.ComposedOf:
    derived_from: tosca.relationships.Root
    valid_target_types: [ sublet.capabilities.Composes ]
  sublet.relationships.Validates:
    derived_from: tosca.relationships.Root
    valid_target_types: [ sublet.capabilities.Tested ]

artifact_types:
  sublet.artifacts.Image:
    derived_from: tosca.artifacts.Deployment.Image
    description: What a worker boots. file is an address (https, ipfs) with its checksum, or a name that every host knows.
  sublet.artifacts.Encrypted:
    derived_from: tosca.artifacts.Deployment
    description: A file that only attested workers can read. sublet infra seal replaces its path with a URL and a checksum.

node_types:
  sublet.nodes.Operator:
    derived_from: tosca.nodes.Root
    description: Whoever stakes for seats and runs the workers that fall to them; a host, elsewhere.
    capabilities:
      operates: { type: sublet.capabilities.Operates }

  sublet.nodes.Worker:
    derived_from: tosca.nodes.Root
    description: A machine that a host runs on one of its seats.
    properties:
      image: { type: string, required: false, default: tiny, description: a name that every host knows }
      user_data: { type: string, required: false, description: what a machine does at its first start }
      environment: { type: map, required: false, entry_schema: { type: string } }
      ports: { type: list, required: false, entry_schema: { type: string } }
      ssh_keys: { type: list, required: false, entry_schema: { type: string } }
      traits: { type: list, required: false, entry_schema: { type: string } }
    capabilities:
      host: { type: sublet.capabilities.WorkerSize }
      tee: { type: sublet.capabilities.Tee }
      composes: { type: sublet.capabilities.Composes }
    requirements:
      - operated_by:
          capability: sublet.capabilities.Operates
          node: sublet.nodes.Operator
          relationship: sublet.relationships.OperatedBy

  sublet.nodes.Group:
    derived_from: tosca.nodes.Root
    description: So many groups of so many equal workers.
    properties:
      count: { type: integer, required: false, default: 1 }
      workers: { type: integer, description: in each group }
    capabilities:
      tested: { type: sublet.capabilities.Tested }
    requirements:
      - composed_of:
          capability: sublet.capabilities.Composes
          node: sublet.nodes.Worker
          relationship: sublet.relationships.ComposedOf

  sublet.nodes.Proxy:
    derived_from: sublet.nodes.Group
    description: Workers that stand between others and what those may not hold themselves, such as keys.

  sublet.nodes.Validator:
    derived_from: tosca.nodes.Root
    description: What is tested of the workers of a group.
    properties:
      tests: { type: list, entry_schema: { type: string }, description: 'as in "tcp 22", "http 8080 /health", "command pgrep nginx" or "work 64 1 10"' }
    requirements:
      - validates:
          capability: sublet.capabilities.Tested
          node: sublet.nodes.Group
          relationship: sublet.relationships.Validates

policy_types:
  sublet.policies.Stake:
    derived_from: tosca.policies.Root
    properties:
      seat: { type: string, required: false, default: 1 CTK, description: the stake of one seat }
      least_seats: { type: integer, required: false, default: 1 }
      most_misses: { type: integer, required: false, default: 3, description: 'rounds with a missing worker, soon after each other, that cost a seat' }
      leave_after: { type: string, required: false, default: 7d, description: how long a stake is held after its host has left }
  sublet.policies.Decentralization:
    derived_from: tosca.policies.Root
    properties:
      most_operators: { type: integer, required: false, default: 1000 }
      epoch: { type: string, required: false, default: 1h, description: after how long the seats are dealt anew }
  sublet.policies.Pay:
    derived_from: tosca.policies.Root
    properties:
      worker: { type: string, required: false, default: 0 CTK, description: what a host is paid for each worker and epoch }
