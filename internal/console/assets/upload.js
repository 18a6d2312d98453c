// Pushes an artifact with its SHA-256, so that the server can refuse a file that changed on the way.
const form = document.getElementById("upload");
const most = 1 << 30; // the browser hashes the file in memory

async function push(fields) {
  const file = fields.get("file");
  if (file.size > most) throw new Error("Push files over 1 GiB with keepmq artifact push.");
  const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", await file.arrayBuffer()));
  const query = new URLSearchParams(["org", "name", "version"].map((name) => [name, fields.get(name).trim()]));
  query.set("sha256", Array.from(sum, (byte) => byte.toString(16).padStart(2, "0")).join(""));
  const answer = await fetch("/artifacts/upload?" + query, { method: "POST", body: file });
  if (answer.status === 422) throw new Error(await answer.text());
  if (!answer.ok) throw new Error(`The server answered ${answer.status}. keepmq artifact push shows why.`);
  location.assign("/artifacts?" + new URLSearchParams({ org: fields.get("org"), done: "saved" }));
}

form?.addEventListener("submit", async (event) => {
  event.preventDefault();
  const button = form.querySelector("button");
  const status = document.getElementById("upload-status");
  [button.disabled, status.className, status.textContent] = [true, "dim", "Uploading…"];
  try {
    await push(new FormData(form));
  } catch (error) {
    [button.disabled, status.className, status.textContent] = [false, "wrong", error.message];
  }
});
