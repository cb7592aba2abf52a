// Texts of deployments and applications.

export const deployments = {
  deployments: {
    create: 'New deployment',
    empty: {
      title: 'Nothing is deployed',
      hint: 'Describe machines in a file. This node rents them, replaces failed ones and pays for them, within a budget.',
    },
    state: { running: 'running', changing: 'changing', ending: 'ending' },
    machine: { looking: 'looking for a provider', starting: 'starting', up: 'up', leaving: 'leaving' },
    old: 'to be replaced',
    up: (up: number, wanted: number): string => `${up} of ${wanted} ${wanted === 1 ? 'machine' : 'machines'} up`,
    size: (wanted: number, min: number, max: number): string => `${wanted} wanted${min === max ? '' : `, scaling from ${min} to ${max}`}`,
    head: { machine: 'Machine', state: 'State', provider: 'Provider', price: 'Price' },
    noMachine: 'No machine yet.',
    now: 'Current cost',
    prepaid: 'Prepaid for',
    prepaidHint: 'It runs this long without this node',
    machines: 'Machines up',
    costs: 'Committed costs',
    today: 'Today',
    total: 'Total',
    spentHint: 'What it has cost, and can still cost until its prepaid time ends.',
    change: 'Change',
    destroy: 'Destroy',
    destroyTitle: (name: string): string => `Destroy ${name}?`,
    destroyText: (machines: number): string =>
      `${machines === 1 ? 'Its machine and disk are' : `Its ${machines} machines and their disks are`} deleted. Unused funds are refunded.`,
    outputs: 'Outputs',
    unknown: 'not known yet',
    history: 'History',
    document: 'The file, in canonical form',
    gone: (name: string): string => `There is no deployment ${name}: all its machines have ended, or there never was one.`,
  },
  deploy: {
    title: 'New deployment',
    change: (name: string): string => `Change ${name}`,
    hint: 'TOSCA in YAML. The manual’s page on deployments lists every property.',
    document: 'Deployment file',
    open: 'Open a file',
    inputs: 'Inputs',
    inputsHint: 'If the file declares inputs: one per line, such as top_price=9 CTK/h',
    plan: 'Plan',
    apply: 'Apply',
    deletes: (machine: string, replaced: boolean): string =>
      `Deletes a disk: ${machine} ${replaced ? 'is replaced by a machine with an empty disk' : 'ends'}.`,
    agree: 'Yes, delete these disks',
    planned: 'Changes and cost',
    notPlanned: 'Planning shows what would change and what it would cost. Nothing is rented until you apply the plan.',
    old: 'The file has changed since: plan it again.',
    same: 'Nothing would change.',
    head: { group: 'Group', machines: 'Machines', cheapest: 'Best offer', most: 'Maximum' },
    noOffer: 'no offer',
    all: 'Total',
    budget: (day: string): string => `Never more than ${day} a day.`,
    total: (total: string): string => `Never more than ${total} in all.`,
    noBudget: 'It has no budget of its own.',
    example: (symbol: string): string => `tosca_definitions_version: tosca_simple_yaml_1_3
metadata: { template_name: hello }
topology_template:
  node_templates:
    web:
      type: sublet.nodes.Machine
      properties: { max_price: 12 ${symbol}/h, lease: 1h }
      capabilities:
        host: { properties: { num_cpus: 1, mem_size: 256 MiB, disk_size: 1 GiB } }
        scalable: { properties: { min_instances: 1, max_instances: 3 } }
  policies:
    - money: { type: sublet.policies.Budget, properties: { per_day: 100 ${symbol} } }
`,
  },
  applications: {
    empty: {
      title: 'No application yet',
      hint: 'An application’s infrastructure is specified on chain, run by hosts that stake for it, and changed by their votes.',
      command: 'sublet infra create shop.yaml',
    },
    short: (version: number, epoch: number): string => (epoch ? `version ${version}, epoch ${epoch}` : 'waiting for hosts'),
    up: (up: number, all: number): string => `${up} of ${all} ${all === 1 ? 'worker' : 'workers'} up`,
    spread: (largest: number, all: number, address: string): string =>
      `The largest account has ${largest} of ${all}. For operators, regions and clouds, run \`sublet infra spread ${address} --issuer DID\`.`,
    address: 'Address',
    specification: 'Specification',
    version: (version: number): string => `version ${version}`,
    epoch: 'Epoch',
    since: (when: string): string => `since ${when}`,
    notYet: 'The first begins when all workers have a slot.',
    pay: 'Pay',
    payHint: 'per worker and epoch',
    pool: 'Reward pool',
    keys: {
      title: 'Confidential workers',
      sealed: 'sealed',
      emulated: 'emulated: hosts can read it',
      cannotRun: 'no host can run it',
      holders: (needed: number, all: number): string => `${needed} of ${all} holders release its keys.`,
      recorded: 'Key release',
      none: 'No key release is recorded.',
      earlier: (count: number): string => `${count} earlier ones are listed by sublet infra keys.`,
    },
    votes: 'Votes',
    state: {
      pending: 'voting begins soon',
      active: 'vote now',
      canceled: 'vetoed',
      defeated: 'defeated',
      succeeded: 'passed',
      queued: 'passed, in its delay',
      expired: 'expired',
      executed: 'executed',
    },
    until: (when: string): string => `voting ends ${when}`,
    counted: (yes: string, no: string): string => `${yes} for, ${no} against`,
    choice: { for: 'For', against: 'Against', abstain: 'Abstain' },
    carryOut: 'Execute',
    workers: 'Workers',
    noWorker: 'Nobody runs one yet.',
    silent: 'not reported',
    attested: { unknown: 'not checked yet', found: 'reachable', missing: 'unreachable' },
    more: (n: number): string => `and ${n} more: sublet infra status lists all`,
    hosts: 'Hosts',
    noHost: 'Nobody has staked for a slot yet.',
    you: 'you',
    leaving: 'leaving',
    head: { worker: 'Worker', state: 'Up', validators: 'Validators', host: 'Host', seats: 'Slots', due: 'Claimable', misses: 'Misses' },
  },
};
