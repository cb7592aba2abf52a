// Which page is shown: the address behind the #, which never leaves the browser.

class Route {
  #parts = $state.raw<string[]>(read());
  #query = $state.raw(readQuery());

  constructor() {
    addEventListener('hashchange', () => {
      [this.#parts, this.#query] = [read(), readQuery()];
      scrollTo(0, 0);
    });
  }

  get page(): string {
    return this.#parts[0] ?? 'overview';
  }

  get id(): string {
    return this.#parts[1] ?? '';
  }

  /** What follows the id. */
  get detail(): string {
    return this.#parts[2] ?? '';
  }

  /** The parameters after a `?`, as in `#/launch/machine?region=eu`. */
  get query(): URLSearchParams {
    return this.#query;
  }

  go(path: string): void {
    location.hash = `#/${path}`;
  }

  /** Shows another page as if this address had never been there. */
  replace(path: string): void {
    history.replaceState(null, '', `#/${path}`);
    [this.#parts, this.#query] = [read(), readQuery()];
  }
}

function readQuery(): URLSearchParams {
  return new URLSearchParams(/\?.*/.exec(location.hash)?.[0]);
}

function read(): string[] {
  const parts = location.hash.replace(/^#\/?|\?.*/g, '').split('/').filter(Boolean);
  try {
    return parts.length ? parts.map(decodeURIComponent) : ['overview'];
  } catch {
    // A link that is no address: anybody can write one.
    return ['overview'];
  }
}

export const route = new Route();
