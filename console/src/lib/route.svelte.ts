// Which page is shown: the address behind the #, which never leaves the browser.

class Route {
  #parts = $state.raw<string[]>(read());

  constructor() {
    addEventListener('hashchange', () => {
      this.#parts = read();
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

  go(path: string): void {
    location.hash = `#/${path}`;
  }

  /** Shows another page as if this address had never been there. */
  replace(path: string): void {
    history.replaceState(null, '', `#/${path}`);
    this.#parts = read();
  }
}

function read(): string[] {
  const parts = location.hash.replace(/^#\/?/, '').split('/').filter(Boolean);
  try {
    return parts.length ? parts.map(decodeURIComponent) : ['overview'];
  } catch {
    // A link that is no address: anybody can write one.
    return ['overview'];
  }
}

export const route = new Route();
