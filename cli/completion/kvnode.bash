# Completion of kvnode for bash. Load it with: eval "$(kvnode completion bash)"

_kvnode() {
	local line=${COMP_LINE:0:COMP_POINT} words=() word='' quote='' char i kind offer

	# COMP_WORDS is split at ':' and '=' too, and keeps quotes. So split the line again, without evaluating it.
	for ((i = 0; i < ${#line}; i++)); do
		char=${line:i:1}
		if [[ $char == "$quote" ]]; then
			quote=''
		elif [[ $char == \\ && $quote != \' ]]; then
			i=$((i + 1))
			word+=${line:i:1}
		elif [[ -n $quote ]]; then
			word+=$char
		elif [[ $char == [\'\"] ]]; then
			quote=$char
		elif [[ $char != [[:space:]] ]]; then
			word+=$char
		elif [[ -n $word || ${line:i-1:1} == [\'\"] ]]; then
			words+=("${word/#\~\//$HOME/}")
			word=''
		fi
	done

	COMPREPLY=()
	{
		read -r kind
		while IFS=$'\t' read -r offer _; do
			COMPREPLY+=("$offer")
		done
	} < <("${words[0]}" __complete "${words[@]:1}" "$word" 2>/dev/null)

	case $kind in
	file | directory)
		compopt -o filenames 2>/dev/null
		while IFS= read -r offer; do
			COMPREPLY+=("$offer")
		done < <(compgen -A "$kind" -- "$2")
		;;
	esac
}

complete -F _kvnode kvnode
