const FILE_NAME = /\.(conf|crt|hcl|ini|json|key|lock|log|md|pem|py|sh|sql|toml|txt|ya?ml)$/;

// Lets a long name in a table wrap at a separator: a file path after a slash, and a field path after a dot.
function addWrapPoints(word) {
  const isFile = FILE_NAME.test(word.textContent);
  word.classList.toggle("file-name", isFile);
  const separator = isFile ? /(?<=\/)/ : /(?<=\w\.)(?=\D)/;
  const [first, ...rest] = word.textContent.split(separator);
  word.replaceChildren(first, ...rest.flatMap((part) => [document.createElement("wbr"), part]));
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
  document.querySelectorAll("td code span.pre").forEach(addWrapPoints);
  // Text blocks show output, so they get no button.
  document.querySelectorAll(":not(.highlight-text) > .highlight > pre").forEach(addCopyButton);
});
