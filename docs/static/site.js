const FILE_NAME = /\.(conf|crt|hcl|ini|json|key|lock|log|md|pem|py|sh|sql|toml|txt|ya?ml)$/;
const CONTRIBUTOR_PAGE = /^(design\/.*|adding-a-kind|architecture|testing)$/;

// Lets a long name in a table wrap at a separator: a file path after a slash, and a field path after a dot.
function addWrapPoints(word) {
  const isFile = FILE_NAME.test(word.textContent);
  word.classList.toggle("file-name", isFile);
  const separator = isFile ? /(?<=\/)/ : /(?<=\w\.)(?=\D)/;
  const [first, ...rest] = word.textContent.split(separator);
  word.replaceChildren(first, ...rest.flatMap((part) => [document.createElement("wbr"), part]));
}

// Marks a table, so that site.css can stack its cells on a phone, each with its column's name.
function labelCells(table) {
  const cells = [...table.querySelectorAll("td")];
  // A row with an empty first cell continues the row above, which only a grid can show.
  if (cells.some((cell) => cell.cellIndex === 0 && !cell.textContent.trim())) return;
  table.classList.add("stackable");
  for (const cell of cells.filter((each) => each.textContent.trim())) {
    cell.dataset.label = table.tHead.rows[0].cells[cell.cellIndex].textContent.trim();
  }
}

// Ranks a search result on a contributor page below all others. Sphinx's own scores are far below 1000.
function searchScore([page, , , , score]) {
  return CONTRIBUTOR_PAGE.test(page) ? score - 1000 : score;
}

function addCopyButton(code) {
  const button = document.createElement("button");
  button.className = "copy";
  button.textContent = "Copy";
  button.setAttribute("aria-live", "polite");
  button.addEventListener("click", async () => {
    try {
      // Without the final newline, a pasted command waits for Enter.
      await navigator.clipboard.writeText(code.textContent.trimEnd());
      button.textContent = "Copied";
    } catch {
      // Browsers deny clipboard access to pages served over plain HTTP.
      getSelection().selectAllChildren(code);
      button.textContent = "Selected";
    }
    setTimeout(() => (button.textContent = "Copy"), 2000);
  });
  code.after(button);
}

document.addEventListener("DOMContentLoaded", () => {
  if (window.Scorer) Scorer.score = searchScore; // only the search page has a Scorer
  document.querySelectorAll("table.docutils").forEach(labelCells);
  document.querySelectorAll("td code span.pre").forEach(addWrapPoints);
  // Text blocks show output, so they get no button.
  document.querySelectorAll(":not(.highlight-text) > .highlight > pre").forEach(addCopyButton);
});
