# Completion of PROGRAM for bash. The table is generated from the help texts.
# shellcheck shell=bash

# The keys are COMMAND:commands, COMMAND:options, COMMAND:OPTION for the value of an option, and
# COMMAND:N for operand N.
declare -gA _PROGRAM_table=(
    # ROWS
)

# Sets `words` to the words up to the cursor. Joins those that bash has split at ':' or '='.
_PROGRAM_split() {
    local rest=${COMP_LINE:0:COMP_POINT} word
    for word in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
        if [[ ${#words[@]} == 0 || $rest == [[:space:]]* ]]; then
            words+=("$word")
        else
            words[-1]+=$word
        fi
        rest=${rest#*"$word"}
    done
}

# Sets `candidates` for the last of `words`.
_PROGRAM_candidates() {
    local command=PROGRAM operands=0 options_ended="" word
    for word in "${words[@]:1:${#words[@]}-2}"; do
        if [[ $candidates ]]; then # the value of an option
            candidates=""
        elif [[ ! $options_ended && $word == -- ]]; then
            options_ended=1
        elif [[ ! $options_ended && $word == -?* ]]; then
            candidates=${_PROGRAM_table["$command:$word"]-}
        elif [[ $operands == 0 && ${_PROGRAM_table["$command $word:options"]-} ]]; then
            command+=" $word"
        else
            operands=$((operands + 1))
        fi
    done
    [[ $candidates ]] && return
    word=${words[-1]}
    if [[ ! $options_ended && $word == --*=* ]]; then
        candidates=${_PROGRAM_table["$command:${word%%=*}"]-}
        return
    fi
    candidates=${_PROGRAM_table["$command:$operands"]-}
    [[ $operands == 0 ]] && candidates+=" ${_PROGRAM_table["$command:commands"]-}"
    if [[ ! $options_ended && ($word == -* || ! ${candidates// /}) ]]; then
        candidates=${_PROGRAM_table["$command:options"]}
    fi
}

_PROGRAM() {
    local words=() candidates=""
    _PROGRAM_split
    _PROGRAM_candidates
    [[ $candidates == "<file>"* || $candidates == "<dir>"* ]] && compopt -o filenames
    mapfile -t COMPREPLY < <(
        IFS=" " compgen -W "${candidates#<*>}" -- "$2"
        case $candidates in
        "<file>"*) compgen -f -- "$2" ;;
        "<dir>"*) compgen -d -- "$2" ;;
        esac
    )
}

complete -F _PROGRAM PROGRAM
