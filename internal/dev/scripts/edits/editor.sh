#!/usr/bin/env bash
# Carries out the edits of internal/dev/scripts/edits.sh and saves.sh with curl: one for each line of input.
#
# For a whole edit, it gets the key, and puts the new value with the context, every other time at another node. It never repeats such a
# put. The idempotency key makes a node that lacks the value that was read refuse the put, instead of storing it without a base.
#
# For a person, it reads and saves separately. Its entries have the form "CONTEXT VALUE".
set -euo pipefail

# CHANGE turns a read with siblings into three words: the state, the value that was read, and the new value or "behind".
# shellcheck disable=SC2016 # the variables are jq's
readonly CHANGE='
	def document: (.value // "{}") | fromjson
		| if (.[$field] // 0) != $from then "behind" elif $to == 0 then del(.[$field]) | tojson else .[$field] = $to | tojson end;
	@sh "state=\(.state // "single") base=\(.value // "") value=\(if $field == "" then "" else document end)"'

# FIELDS turns an edit into assignments, which end with a zero byte.
readonly FIELDS='
	@sh "action=\(.action) table=\(.table) key=\(.key) ack=\(.ack) node=\(.nodes[0]) other=\(.nodes[1] // .nodes[0]) ",
	@sh "add=\(.add) field=\(.field) from=\(.from) to=\(.to) ",
	@sh "entry=\(.entry) value=\(.value) id=\(.idempotency_key) retry=\(.retry) plain=\(.plain)", "\u0000"'
declare action table key ack node other add field from to entry value id retry plain

# request CURL_ARGUMENT...: set body, status (000 without a response), context and sent (the bytes of the request).
request() {
	local response
	response=$(curl --silent --noproxy '*' --max-time 10 --write-out '\n%{http_code} %{size_request} %header{kvnode-context}' "$@") ||
		[[ $response == *$'\n000 '* ]] || response=$'\n000 1'
	body=${response%$'\n'*}
	read -r status sent context <<<"${response##*$'\n'}"
}

# error_code: the code of the last response.
error_code() { if [[ $body =~ \"code\":\ ?\"([a-z_]+)\" ]]; then echo "${BASH_REMATCH[1]}"; else echo unreachable; fi; }

answer() { printf '{"outcome":"%s"%s}\n' "$1" "${2:+,$2}"; }

# put NODE CONTEXT [CURL_ARGUMENT...]: write the new value, with the base if the node asks for it, and set outcome.
put() {
	local -a call=(-X PUT "http://$1/v1/tables/$table/keys/$key?ack=$ack" -H "Kvnode-Context: $2" -H "Idempotency-Key: $id" "${@:3}")
	request "${call[@]}" --data-binary "$value"
	if [[ $status == 409 && $(error_code) == stale_context ]]; then
		request "${call[@]}" -H "Kvnode-Base-Length: ${#base}" --data-binary "$base$value"
	fi
	if [[ $status == 200 ]]; then
		outcome=acknowledged
	elif [[ $status == 4?? || $status == 503 || $sent == 0 ]]; then
		outcome=refused
	else
		outcome=unknown
	fi
}

# put_edit NODE: write the new value of a whole edit, and answer.
put_edit() {
	id=$SRANDOM-$SRANDOM
	put "$1" "$context"
	if [[ $outcome == acknowledged && $body =~ \"acked\":\ ?([0-9]+) ]]; then
		answer acknowledged "\"node\":\"$1\",\"acked\":${BASH_REMATCH[1]}"
	else
		answer "$outcome" "\"code\":\"$(error_code)\""
	fi
}

modify() {
	local state base value words
	request "http://$node/v1/tables/$table/keys/$key?siblings=true"
	if [[ $status != 200 && $(error_code) != not_found ]]; then
		answer refused "\"code\":\"$(error_code)\""
		return
	fi
	words=$(jq -r --arg field "$field" --argjson from "$from" --argjson to "$to" "$CHANGE" <<<"$body")
	eval "$words"
	[[ -n $field ]] || value=$((base + add))
	if [[ $state != single && $state != resolved ]]; then
		answer refused "\"state\":\"$state\""
	elif [[ $value == behind ]]; then
		answer skipped
	else
		if ((RANDOM % 2)); then put_edit "$node"; else put_edit "$other"; fi
	fi
}

read_entry() {
	request "http://$node/v1/tables/$table/keys/$key?siblings=true"
	if [[ $status == 200 || $(error_code) == not_found ]]; then
		jq -c --arg context "${context:-absent}" '{outcome: "acknowledged", entry: "\($context) \(.value // "")", value, state}' <<<"$body"
	else
		answer refused "\"code\":\"$(error_code)\""
	fi
}

save_entry() {
	local base=${entry#* } mark=true request=put
	local -a headers=()
	[[ -n $id ]] || id=$SRANDOM-$SRANDOM mark=first
	[[ $plain == true ]] || headers+=(-H "Kvnode-Save: $mark") request=save
	if ((retry > 0)); then headers+=(-H "Kvnode-Retry: $retry") request+=" with Kvnode-Retry"; else request+=" without Kvnode-Retry"; fi
	put "$node" "${entry%% *}" "${headers[@]}"
	# A proxy that gets no answer sends the same request to its next node, even if that is marked as the first attempt.
	if [[ $outcome != refused ]] && ((RANDOM % 4 == 0)); then
		put "$other" "${entry%% *}" "${headers[@]}"
		[[ $outcome == acknowledged ]] || outcome=unknown
	fi
	jq -cn --arg outcome "$outcome" --arg id "$id" --arg request "$request" --arg value "$value" --arg body "$body" '
		{$outcome, $request, idempotency_key: $id} + (try ($body | fromjson) catch {code: "unreachable"}
			| if $outcome == "acknowledged" then {entry: "\(.entries[0].context) \($value)"} else {code, message} end)'
}

echo curl
jq --unbuffered --join-output "$FIELDS" | while read -r -d '' fields; do
	eval "$fields"
	case $action in
	read) read_entry ;;
	save) save_entry ;;
	*) modify ;;
	esac </dev/null
done
