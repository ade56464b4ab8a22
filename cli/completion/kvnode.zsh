#compdef kvnode
# Completion of kvnode for zsh. Load it, after compinit, with: source <(kvnode completion zsh)

_kvnode() {
	local -a typed lines offers
	local line ret=1
	typed=("${(@Q)words[1,CURRENT-1]}")
	typed=("${(@)typed/#\~\//$HOME/}")
	lines=("${(@f)$("$typed[1]" __complete "${(@)typed[2,-1]}" "${(Q)PREFIX}" 2>/dev/null)}")
	for line in "${(@)lines[2,-1]}"; do
		offers+=("${${line//:/\\:}/$'\t'/:}")
	done

	compset -P 1 '-*='
	_describe kvnode offers && ret=0
	case $lines[1] in
	file) _files && ret=0 ;;
	directory) _files -/ && ret=0 ;;
	esac
	return ret
}

if [[ $funcstack[1] == _kvnode ]]; then
	_kvnode "$@" # loaded from $fpath
else
	compdef _kvnode kvnode
fi
