# The steps of internal/dev/scripts/upgrade.sh for the samples in testdata/releases. Each has the data directories of three nodes after a crash, their
# backup, a device with pending writes, and what clients saw then. So the data of a release is tested without building that release.
# shellcheck shell=bash

readonly SAMPLES=testdata/releases
# The variables in which the steps that fill a cluster leave what later steps need.
readonly -a SAMPLE_VARIABLES=(RELEASED_LEVEL RELEASED_VERSION STOCK PRICE_EDITS SOFA_DELETES ERASED_CONTEXTS)

# write_sample COMMIT
write_sample() {
	build "$1"
	fill_cluster
	start_relay van
	point_relay van a
	start_device van released
	await 30 "the device has its copy" device_has_stock van
	kill_all
	leave_writes_on_van
	save_directories
	declare -p "${SAMPLE_VARIABLES[@]}" | sed 's/^declare /declare -g /' >"$WORK/variables"
	local file=$PWD/$SAMPLES/$RELEASED_VERSION.tar.xz
	[[ ! -e $file ]] || fail "$file exists, and must never change"
	(
		cd "$WORK" || exit
		shopt -s nullglob
		XZ_OPT=-9 tar -c -J -f "$file" --owner=0 --group=0 --exclude=cache --exclude=ballast \
			saved device-van released.kvnode variables contents merges pending journal-? history-*
	)
	ok "the sample of $RELEASED_VERSION has $(wc -c <"$file") bytes"
}

# cold_start VERSION: today's program also takes the place of the release's command line.
cold_start() {
	use_kvnode
	ln -s "$KVNODE" "$WORK/today"
	ln -s "$KVNODE" "$WORK/released"
	tar -x -f "$SAMPLES/$1.tar.xz" -C "$WORK"
	# shellcheck source=/dev/null
	source "$WORK/variables"
	KVNODE_JOURNAL_AGE=$LIFETIME stored_data_opens
	start_relay van
	upgrade_van a
	await 30 "the edits of the device count once" has_sum stock tea "$STOCK"
	stop_replica van
	backup_is_restored
}
