/** The search box in the top bar; `/` focuses it. */
import { findAddress, suggestAddresses } from "./address-search.ts";
import { byId, element } from "./dom.ts";
import type { MeshSize } from "./layout.ts";

/** Shows the box, and calls `open` with each address that the user submits. */
export function openSearch(size: MeshSize, open: (address: string) => void): void {
  const form = byId("search");
  const input = byId<HTMLInputElement>("search-input");
  const showError = (error: string): void => {
    byId("search-error").textContent = error;
    input.setAttribute("aria-invalid", String(error !== ""));
  };
  form.hidden = false;
  if (size.tree !== undefined)
    input.placeholder = `Open an agent or a role, such as ${size.tree.parts.at(-1)}`;
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const found = findAddress(input.value, size);
    if ("error" in found) showError(found.error);
    else open(found.address);
  });
  input.addEventListener("blur", () => showError(""));
  input.addEventListener("input", () => {
    showError("");
    const options = suggestAddresses(input.value, size).map((value) =>
      element("option", { value }),
    );
    byId("search-options").replaceChildren(...options);
  });
  document.addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.ctrlKey || event.metaKey) return;
    if ((event.target as Element).closest("input, select, dialog") !== null) return;
    event.preventDefault();
    input.focus();
    input.select();
  });
}
