#!/usr/bin/env bash
# Lints shell, Python, JavaScript, Go and GitHub's workflows: every file but those in exempt.txt. Installs a linter below
# target when there is a file for it. All linters run, whatever the first one finds.
set -euo pipefail
cd "$(dirname "$0")/../../.."

here=tests/tools/lint
status=0

sources() {
  find . \( -name .git -o -name target -o -name node_modules -o -name .venv -o -name portolan-data \
    -o -path ./docs/book \) -prune -o -type f -printf '%P\n' | sort | grep -vxFf "$here/exempt.txt"
}

# The extension of a file or, if it has none, the name of its interpreter.
kind_of() {
  local name=${1##*/} line=
  kind=
  if [[ $name = *.* ]]; then
    kind=${name##*.}
  else
    read -r -n 100 line <"$1" || true
    if [[ $line =~ ^#!.*[/\ ](sh|bash|dash|python|node)[0-9.]*(\ |$) ]]; then kind=${BASH_REMATCH[1]}; fi
  fi
}

run() {
  "$@" || status=1
}

lint_shell() {
  local shellcheck
  shellcheck=$(tests/tools/conda.sh shellcheck)
  run "$shellcheck" "$@"
}

lint_python() {
  local python file
  python=$(tests/python.sh "$here")
  run "$python" -m ruff check --quiet --config "$here/ruff.toml" "$@"
  for file in "$@"; do
    case /$file in */test_*.py | */conftest.py) continue ;; /tests/tools/gate/*) ;; */tests/*) continue ;; esac
    # One at a time: programs in different folders have the same names.
    run "$python" -m mypy --config-file "$here/mypy.ini" "$file"
  done
}

lint_javascript() {
  local tools=target/lint-tools
  tests/tools/npm.sh "$here"
  # Beside the packages that it imports.
  cp "$here/eslint.config.mjs" "$tools"
  run "$tools/node_modules/.bin/eslint" --config "$tools/eslint.config.mjs" --max-warnings 0 "$@"
}

# `go vet` reads whole packages, with their tests.
lint_go() {
  local go folder folders
  go=$(tests/tools/conda.sh go)
  export CGO_ENABLED=0 GOTOOLCHAIN=local
  mapfile -t folders < <(dirname "$@" | sort -u)
  for folder in "${folders[@]}"; do
    if [ "$("$go" -C "$folder" env GOMOD)" = /dev/null ]; then
      run "$go" vet "./$folder"/*.go
    else
      run "$go" -C "$folder" vet .
    fi
  done
}

lint_workflows() {
  local actionlint shellcheck
  actionlint=$(tests/tools/conda.sh actionlint)
  shellcheck=$(tests/tools/conda.sh shellcheck)
  run "$actionlint" -shellcheck "$shellcheck" "$@"
}

files=$(sources)
shell=() python=() javascript=() go=() workflows=()
while IFS= read -r file; do
  kind_of "$file"
  case $kind in
    sh | bash | dash) shell+=("$file") ;;
    py | python) python+=("$file") ;;
    js | mjs | cjs | node) javascript+=("$file") ;;
    go) go+=("$file") ;;
    yml | yaml) [[ $file != .github/workflows/* ]] || workflows+=("$file") ;;
  esac
done <<<"$files"

[ ${#shell[@]} -eq 0 ] || lint_shell "${shell[@]}"
[ ${#python[@]} -eq 0 ] || lint_python "${python[@]}"
[ ${#javascript[@]} -eq 0 ] || lint_javascript "${javascript[@]}"
[ ${#go[@]} -eq 0 ] || lint_go "${go[@]}"
[ ${#workflows[@]} -eq 0 ] || lint_workflows "${workflows[@]}"
echo "linted: ${#shell[@]} shell, ${#python[@]} Python, ${#javascript[@]} JavaScript, ${#go[@]} Go and ${#workflows[@]} workflow files"
exit "$status"
