# shellcheck shell=bash
# The steps of `./test`: runs them, measures them, and sums them up. It expects the name of the running suite in `suite`.
suite='' only_builds='' only_installs=''
failed=() skipped=() not_run=() costs=()
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
: >"$scratch/log"

# Runs one step of a suite. A failure is counted, and the other steps still run.
step() {
    local began=$SECONDS status=0
    printf '\n== %s: %s (after %d s)\n' "$suite" "$1" $SECONDS
    times >"$scratch/before"
    "${@:2}" || status=$?
    times >"$scratch/after"
    costs+=("$(printf 'cost  %5d CPU s  %5d s  %s' "$(cpu_seconds)" $((SECONDS - began)) "$suite: $1${only_builds:+ (build)}")")
    ((status == 0)) || failed+=("$suite: $1")
    return $status
}

# A step that --build leaves out.
run() { [[ $only_builds ]] || step "$@"; }

# A step that only --install leaves out.
build() { [[ $only_installs ]] || step "$@"; }

# The CPU time of the last step. The second line of `times` has that of all children that have ended.
cpu_seconds() {
    awk -F '[ms ]+' 'FNR == 2 { gsub(",", "."); spent = 60 * ($1 + $3) + $2 + $4 - spent } END { printf "%d", spent }' \
        "$scratch/before" "$scratch/after"
}

logged() { "$@" | tee -a "$scratch/log"; }

# Whether a tool is there. If it is not, the rest of the suite is skipped.
needs() {
    "${@:2}" && return
    if [[ ${CI:-} == true ]]; then failed+=("$suite: $1 is missing"); else skipped+=("$suite: $1 is missing"); fi
    return 1
}

# Prints the last lines, and fails if a step has. The argument is the command that repeats the tests.
summary() {
    echo
    ((${#costs[@]})) && printf '%s\n' "${costs[@]}"
    grep -E '^test .* \.\.\. (FAILED|TIMED OUT)' "$scratch/log"
    ((${#not_run[@]})) && printf 'not run  %s\n' "${not_run[@]}"
    ((${#skipped[@]})) && printf 'skipped  %s\n' "${skipped[@]}"
    ((${#failed[@]})) && printf 'FAILED   %s\n' "${failed[@]}" "to repeat: $1"
    awk -v skipped=${#skipped[@]} -v steps=${#failed[@]} -v seconds=$SECONDS '
        /^test result: / { passed += $4; failed += $6 }
        /^[0-9]+ passed, [0-9]+ failed$/ { passed += $1; failed += $3 }
        / \.\.\. TIMED OUT / { failed++ }
        END { printf "%d tests passed, %d failed; %d steps failed, %d skipped; %d s\n", passed, failed, steps, skipped, seconds }' "$scratch/log"
    ((${#failed[@]} == 0))
}
