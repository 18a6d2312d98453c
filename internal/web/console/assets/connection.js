// The MQTT connection of a page that shows messages. It has the rights of the person who is
// signed in, comes back after a loss, and reports its state in #state and #why.
import { Client } from "./mqtt.js";

const tooSlow = 0x97; // the reason code for a subscriber that does not keep up

export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

function showState(state, text) {
  const element = document.getElementById("state");
  element.dataset.state = state;
  element.textContent = text;
}

function showError(err) {
  const element = document.getElementById("why");
  element.hidden = !err;
  element.textContent = err ? sentence(err.message) : "";
}

export class Connection {
  #org;
  #options;
  #client = null;
  #filters = new Set();
  #retryIn = 1000; // milliseconds

  onMessage = () => {};
  onRefused = () => {}; // gets a filter that the server has refused

  // options are those of every subscription: qos and retainAsPublished.
  constructor(org, options) {
    this.#org = org;
    this.#options = options;
    // Leaving the page ends the connection at once, also where the browser keeps the page for its back button.
    addEventListener("pagehide", () => this.#client?.close());
    addEventListener("pageshow", (e) => e.persisted && this.open());
  }

  // lossy says that the page fell behind, so the server now leaves out what there is no room for.
  get lossy() {
    return this.#options.qos === 0;
  }

  async open() {
    showState("wait", "Connecting");
    try {
      const answer = await fetch("/live/pass", { method: "POST", body: new URLSearchParams({ org: this.#org }), redirect: "manual" });
      if (answer.status === 401 || answer.status === 403) return showState("over", "You have lost access to this page; reload it");
      if (!answer.ok) throw new Error("the server cannot be asked now");
      this.#client = await Client.connect(`wss://${location.host}/live/mqtt`, await answer.json());
    } catch (err) {
      return this.#retry(err);
    }
    this.#client.onMessage = (message) => this.onMessage(message);
    this.#client.onEnd = (err) => {
      this.#client = null;
      if (err?.code === tooSlow) this.#options.qos = 0;
      if (err) this.#retry(err);
    };
    this.#retryIn = 1000;
    showError(null);
    await Promise.all([...this.#filters].map((filter) => this.#subscribe(filter)));
    if (this.#client) showState("live", "Live");
  }

  subscribe(filter) {
    this.#filters.add(filter);
    if (!this.#client) return;
    showError(null);
    this.#subscribe(filter);
  }

  unsubscribe(filter) {
    this.#filters.delete(filter);
    this.#client?.unsubscribe(filter).catch(showError);
  }

  async publish(topic, payload, options) {
    if (!this.#client) throw new Error("Not connected; try again in a moment");
    await this.#client.publish(topic, payload, options);
  }

  async #subscribe(filter) {
    try {
      await this.#client.subscribe(filter, this.#options);
    } catch (err) {
      if (err.code === undefined) return; // the connection was lost, and the next one tries again
      this.#filters.delete(filter);
      showError(err);
      this.onRefused(filter);
    }
  }

  #retry(err) {
    showState("wait", "Connection lost; trying again");
    showError(err);
    setTimeout(() => this.open(), this.#retryIn);
    this.#retryIn = Math.min(2 * this.#retryIn, 30_000);
  }
}
