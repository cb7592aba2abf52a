// Rate cards and speeds in lists. The figures are those of the tests in market/src/rate_card.rs and speed.rs.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { fitting, forRent, keyOf, misfits, sizeOf, sizes } from '../../src/launch/offers.ts';
import { largestOf, ownRates, sized, speedOfMachine } from '../../src/lib/cards.ts';
import { marketPrice, parseRates } from '../../src/selling/rates.ts';

const size = (vcpus, memory_mib, disk_gib) => sizeOf({ vcpus, memory_mib, disk_gib });
const UNIT = size(1, 1024, 10);
const offer = (unit, price, traits = [], more = {}) =>
  ({ digest: '0x1', provider: '0x2', unit, units: 8, price_per_second: String(price), traits, min_duration: 1, max_duration: 9999, ...more });
const card = (more) => offer(UNIT, 130, ['rates=100:20:1', 'up-to=8:16384:200'], more);
const ANY = { size: UNIT, image: '', region: '', uptime: '', provider: '', duration: 600, pulls: false, ingress: '', speed: 0, interruptible: false, payable: [] };
const SPEED = { single: 500, all: 1400, vcpus: 4, memory: 0, disk: 0 };

test('only what exceeds the unit is added to its price', () => {
  const price = (wanted) => sized(card(), wanted).price_per_second;
  assert.deepEqual([size(1, 256, 0), size(3, 5120, 40), size(1, 1025, 0)].map(price), ['130', '440', '131']);
  const large = sized(card(), size(3, 5120, 0));
  assert.deepEqual([large.unit, large.units], [size(3, 5120, 10), 2]);
});

test('a size beyond the card, or a fraction, leaves the offer as it is', () => {
  const one = card();
  for (const wanted of [size(9, 1024, 0), size(1.5, 1024, 0), size(2, 1e30, 0)]) assert.equal(sized(one, wanted), one);
});

test('with a malformed card, an offer sells only its unit', () => {
  for (const rates of ['1:2', '1:2:3:4', '1::3', '+1:2:3', '1:2:x', '1000000000000000000:1:1']) {
    assert.deepEqual(largestOf(offer(UNIT, 1, [`rates=${rates}`, 'up-to=8:16384:200'])), UNIT, rates);
  }
  assert.deepEqual(largestOf(offer(UNIT, 1, ['rates=1:2:3'])), UNIT);
  assert.deepEqual(largestOf(offer(UNIT, 1, ['rates=1:2:3', 'up-to=4294967296:1:1'])), UNIT);
});

test('an own card has its rates at the present price', () => {
  assert.deepEqual(ownRates(offer(UNIT, 390, ['rates=100:20:1'])), { vcpu: 300n, memory_gib: 60n, disk_gib: 3n });
  assert.equal(ownRates(offer(UNIT, 390)), undefined);
});

test('offers are ordered by the price of the wanted size, not of their unit', () => {
  const book = forRent([offer(size(4, 8192, 80), 500), card()]);
  const prices = (wanted) => fitting(book, { ...ANY, size: wanted }).map((one) => one.price_per_second);
  assert.deepEqual([size(2, 2048, 10), size(4, 8192, 80), size(8, 1024, 10), size(9, 1024, 10)].map(prices), [['250', '500'], ['500', '640'], ['830'], []]);
});

test('a card is listed at the suggested and the usual sizes that it has, unless a larger machine costs less', () => {
  const book = forRent([offer(size(4, 8192, 80), 300), card()]);
  const listed = sizes(book, size(1, 1536, 0)).map(({ unit }) => keyOf(unit));
  assert.deepEqual(listed, ['1,1024,10,0', '1,1536,10,0', '1,2048,20,0', '4,8192,80,0', '8,16384,160,0']);
});

test('a minimum speed is compared with what was delivered, and no offer without a speed passes', () => {
  const book = [card(), card({ speed: { claimed: SPEED, expected: { ...SPEED, single: 120 } } }), card({ speed: { claimed: SPEED, expected: SPEED } })];
  assert.deepEqual(fitting(book, { ...ANY, speed: 400 }), [book[2]]);
  assert.deepEqual(misfits(book, { ...ANY, speed: 400 }), [['speed', 2]]);
});

test('the speed for the price is that of the wanted size', () => {
  assert.deepEqual([1, 2, 4, 8].map((vcpus) => speedOfMachine(SPEED, vcpus)), [500, 800, 1400, 2800]);
  const nine = 2_500_000_000_000_000;
  const dear = offer(UNIT, nine, [`rates=${nine}:0:0`, 'up-to=8:16384:200'], { speed: { claimed: SPEED, expected: SPEED, value: 500 / 9 } });
  assert.equal(sized(dear, size(2, 0, 0)).speed.value, 800 / 18);
});

test('only typed prices are sent, and none if one is no amount', () => {
  assert.deepEqual(parseRates({ vcpu: '3.6', disk_gib: '0' }), { vcpu: 10n ** 15n, disk_gib: 0n });
  for (const wrong of ['', '-1', 'one', '1,000']) assert.equal(parseRates({ vcpu: '1', memory_gib: wrong }), undefined, wrong);
});

test('the market has a price only where others sell, and for a whole size without GPUs', () => {
  const market = { rates: { vcpu: '100', memory_gib: '20', disk_gib: '1' }, basis: 'rate_cards', providers: 2 };
  assert.equal(marketPrice(market, UNIT), 130n);
  assert.equal(marketPrice({ ...market, providers: 0 }, UNIT), undefined);
  for (const unit of [{ ...UNIT, gpus: 1 }, { ...UNIT, vcpus: 0 }, { ...UNIT, memory_mib: null }, { ...UNIT, disk_gib: 0.5 }]) {
    assert.equal(marketPrice(market, unit), undefined);
  }
});
