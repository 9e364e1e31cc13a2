// Light or dark. The system decides until the user chooses the other theme.
import { computed, effect, signal } from "@preact/signals";

const darkSystem = matchMedia("(prefers-color-scheme: dark)");
const system = signal(darkSystem.matches ? "dark" : "light");
darkSystem.onchange = () => {
  system.value = darkSystem.matches ? "dark" : "light";
};
const chosen = signal(localStorage.getItem("theme") ?? "");

export const otherTheme = computed(() => ((chosen.value || system.value) === "dark" ? "light" : "dark"));

export function switchTheme() {
  chosen.value = otherTheme.value === system.value ? "" : otherTheme.value;
}

effect(() => {
  localStorage.setItem("theme", chosen.value);
  document.documentElement.style.colorScheme = chosen.value;
});
