// Keeps the audience of a dashboard and its ticked groups in step.
const form = document.getElementById("sharing");

form?.addEventListener("change", ({ target }) => {
  if (target.name === "group" && target.checked) form.elements.audience.value = "groups";
  if (target.name === "audience" && target.value !== "groups") {
    for (const group of form.querySelectorAll("[name=group]")) group.checked = false;
  }
});
