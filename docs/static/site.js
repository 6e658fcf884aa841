// Lets the path of a field in a table break after a dot, instead of in the middle of a word.
document.addEventListener("DOMContentLoaded", () => {
  for (const word of document.querySelectorAll("td code span.pre")) {
    const parts = word.textContent.split(/(?<=\.)/);
    word.replaceChildren(...parts.flatMap((part) => [part, document.createElement("wbr")]));
  }
});
