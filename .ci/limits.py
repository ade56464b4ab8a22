"""Applies the limits of internal/server/console/eslint.config.js to other JavaScript, and to C and C++.

Usage: limits.py FILE...
.ci/lint.sh runs it in the root of the repository. .ci/limits.txt has the exceptions.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

MAX_COLUMNS = 120
MAX_FUNCTION_LINES = 45
MAX_COMPLEXITY = 15

# Comments, literals and preprocessor lines, whose braces and keywords do not count.
C_IGNORED = re.compile(
    r'''//.*|/\*[\s\S]*?\*/|R"\([\s\S]*?\)"|"(\\.|[^"\\\n])*"|'(\\.|[^'\\\n])*'|^#(.*\\\n)*.*''', re.M)
C_BODY = re.compile(r"\)(\s|const|noexcept|override)*(->[^;{}()]*)?\{")
C_BRANCH = re.compile(r"\b(if|for|while|case)\b|&&|\|\||\?")


def long_lines(path):
    for number, line in enumerate(path.read_text("utf-8").expandtabs(4).split("\n"), 1):
        if len(line) > MAX_COLUMNS:
            yield path, number, f"The line has {len(line)} columns. Maximum allowed is {MAX_COLUMNS}."


def c_bodies(code):
    """Yields the offset and text of each outermost block that follows a parenthesis."""
    end = 0
    while opening := C_BODY.search(code, end):
        end, depth = opening.end(), 1
        while depth > 0 and end < len(code):
            depth += {"{": 1, "}": -1}.get(code[end], 0)
            end += 1
        yield opening.start(), code[opening.start():end]


def large_c_functions(path):
    code = C_IGNORED.sub(lambda match: "\n" * match[0].count("\n"), path.read_text("utf-8"))
    for offset, body in c_bodies(code):
        number = code.count("\n", 0, offset) + 1
        lines, complexity = body.count("\n") + 1, len(C_BRANCH.findall(body)) + 1
        if lines > MAX_FUNCTION_LINES:
            yield path, number, f"The function has {lines} lines. Maximum allowed is {MAX_FUNCTION_LINES}."
        if complexity > MAX_COMPLEXITY:
            yield path, number, f"The function has a complexity of {complexity}. Maximum allowed is {MAX_COMPLEXITY}."


def large_javascript_functions(paths):
    if not paths:
        return
    rules = {"complexity": ["warn", MAX_COMPLEXITY], "max-lines-per-function": ["warn", MAX_FUNCTION_LINES]}
    eslint = ["clients/javascript/node_modules/.bin/eslint", "--no-config-lookup", "--no-inline-config"]
    for file in json.loads(subprocess.check_output([*eslint, "--format=json", "--rule", json.dumps(rules), *paths])):
        for message in file["messages"]:
            yield Path(file["filePath"]).relative_to(Path.cwd()), message["line"], message["message"]


def find_breaches(paths):
    """Returns the breaches by their kind. Each has a path, a line number and a message."""
    scripts = [path for path in paths if path.suffix in (".js", ".mjs")]
    in_c = [breach for path in paths if path not in scripts for breach in large_c_functions(path)]
    return {
        "lines": [breach for path in paths for breach in long_lines(path)],
        "functions": [*in_c, *large_javascript_functions(scripts)],
    }


def main():
    breaches = find_breaches([Path(name) for name in sys.argv[1:]])
    for row in re.findall(r"^\w.*(?:\n .*)*", Path(".ci/limits.txt").read_text("utf-8"), re.M):
        kind, allowed, folder, *names = row.split()
        old = [breach for breach in breaches[kind] if breach[0].is_relative_to(folder) and breach[0].name in names]
        if len(old) <= int(allowed):
            breaches[kind] = [breach for breach in breaches[kind] if breach not in old]
        else:
            print(f"{folder}: {len(old)} {kind} are too large, and .ci/limits.txt allows {allowed}: fix the new ones")
    remaining = breaches["lines"] + breaches["functions"]
    for path, number, message in remaining:
        print(f"{path}:{number}: {message}")
    return 1 if remaining else 0


if __name__ == "__main__":
    sys.exit(main())
