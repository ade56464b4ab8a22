// The light and dark themes. The system's applies until the user chooses one.

const THEME_ITEM = "kvnode theme";

export function applyTheme() {
  document.documentElement.style.colorScheme = localStorage.getItem(THEME_ITEM) ?? "";
}

export function toggleTheme() {
  const [system, other] = matchMedia("(prefers-color-scheme: dark)").matches ? ["dark", "light"] : ["light", "dark"];
  if ((localStorage.getItem(THEME_ITEM) ?? system) === system) localStorage.setItem(THEME_ITEM, other);
  else localStorage.removeItem(THEME_ITEM);
  applyTheme();
}
