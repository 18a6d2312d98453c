// Pushes an artifact with its SHA-256, so that the server can refuse a file that changed on the way.
// The server keeps what it has received, so a retry or a later push of the same file sends only the rest.
const form = document.getElementById("upload");
const most = 1 << 30; // the browser hashes the file in memory
const patience = 30; // attempts in a row without progress

// A Refusal is an answer that another attempt would not change.
class Refusal extends Error {}

async function post(path, query, body) {
  const answer = await fetch(path + "?" + new URLSearchParams(query), { method: "POST", body });
  if (answer.redirected) throw new Refusal("Sign in again, and upload the same file to continue.");
  if (answer.status === 422) throw new Refusal(await answer.text());
  if (answer.status === 409 || answer.status === 503) throw new Error(await answer.text());
  if (!answer.ok) throw new Refusal(`The server answered ${answer.status}. keepmq artifact push shows why.`);
  return answer;
}

async function push(fields, say) {
  const file = fields.get("file");
  if (file.size > most) throw new Error("Upload files over 1 GiB with keepmq artifact push.");
  const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", await file.arrayBuffer()));
  const sha256 = Array.from(sum, (byte) => byte.toString(16).padStart(2, "0")).join("");
  const [org, name, version] = ["org", "name", "version"].map((field) => fields.get(field).trim());
  let reached = 0;
  for (let failures = 0; ; failures++) {
    try {
      const { id, offset } = await (await post("/artifacts/uploads", { org, name, version, sha256, size: file.size })).json();
      if (offset > reached) [reached, failures] = [offset, 0];
      say(offset > 0 ? `Uploading from ${Math.floor((100 * offset) / file.size)} %…` : "Uploading…");
      await post("/artifacts/upload", { org, id, offset }, file.slice(offset));
      location.assign("/artifacts?" + new URLSearchParams({ org, done: "saved" }));
      return;
    } catch (error) {
      if (error instanceof Refusal) throw error;
      const reason = error instanceof TypeError ? "The connection was lost." : error.message;
      if (failures === patience) throw new Error(`${reason} Upload the same file again to continue.`);
      say(`${reason} Trying again…`);
      await new Promise((resume) => setTimeout(resume, 2000));
    }
  }
}

form?.addEventListener("submit", async (event) => {
  event.preventDefault();
  const button = form.querySelector("button");
  const status = document.getElementById("upload-status");
  [button.disabled, status.className, status.textContent] = [true, "dim", "Uploading…"];
  try {
    await push(new FormData(form), (text) => (status.textContent = text));
  } catch (error) {
    [button.disabled, status.className, status.textContent] = [false, "wrong", error.message];
  }
});
