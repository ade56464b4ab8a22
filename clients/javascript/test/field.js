// Stands in for the text fields of a browser.

/** Field behaves like a textarea. */
export class Field extends EventTarget {
  selectionStart = 0;
  selectionEnd = 0;
  #value = "";

  get value() {
    return this.#value;
  }

  set value(text) {
    this.#value = this.sanitize(text);
    this.setSelectionRange(this.#value.length, this.#value.length);
  }

  sanitize(text) {
    return text.replace(/\r\n?/g, "\n");
  }

  /** The text with its selection in brackets. */
  get marked() {
    const { value, selectionStart: start, selectionEnd: end } = this;
    return `${value.slice(0, start)}[${value.slice(start, end)}]${value.slice(end)}`;
  }

  setSelectionRange(selectionStart, selectionEnd) {
    Object.assign(this, { selectionStart, selectionEnd });
  }

  send(type, fields) {
    this.dispatchEvent(Object.assign(new Event(type), fields));
  }

  type(text) {
    for (const letter of text) this.replace(this.selectionStart, this.selectionEnd, letter, "insertText");
  }

  replace(from, to, text, inputType) {
    this.send("beforeinput", { inputType });
    this.value = this.value.slice(0, from) + text + this.value.slice(to);
    this.setSelectionRange(from + text.length, from + text.length);
    this.send("input", { inputType });
  }
}
