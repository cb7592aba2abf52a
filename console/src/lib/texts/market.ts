// Texts of the market and of its providers.

export const market = {
  market: {
    title: 'Market',
    found: (shown: number, all: number) => `${shown} of ${all} offers`,
    empty: 'No offer is like that. Ask for less, or clear a filter.',
    emptyBook: 'No offers yet. They come from peers, usually within a few seconds.',
    vcpus: 'CPUs from',
    memory: 'MiB from',
    region: 'Region',
    image: 'Image',
    any: 'any',
    trait: 'Trait',
    price: 'Price up to',
    points: 'Points from',
    sort: 'Sort by',
    sorts: { price: 'price', memory: 'memory', cpu: 'CPUs', points: 'reputation' },
    head: { price: 'Price', size: 'Size', where: 'Region', units: 'Free', points: 'Points', provider: 'Provider' },
    mine: 'yours',
    rent: 'Rent',
    depth: 'Machines for sale, by price',
    depthHint: 'How many of the machines below cost at most this much an hour.',
    prices: 'What machines were let for',
    pricesHint: 'The price of machines of this size over time, of all leases that this node has seen.',
  },
};
