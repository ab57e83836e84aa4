#!/bin/sh
# What "make uninstall" does: uninstall.sh BINARY. It undoes what the journal of "make run" lists, and nothing else.
# It can be run again after a failure.
set -eu
bin=$1
. "$(dirname "$0")/../../hypervisor/journal.sh"

if [ ! -s "$journal" ]; then
	say '"make run" has recorded no change of this machine, so there is nothing to undo.'
	exit 0
fi

if [ -z "${AGREED:-}" ]; then
	say 'This undoes what "make run" has changed on this machine:'
	{
		entries guests | cut -f2 | sed 's/.*/power off the guests of &, and remove their network; the data stays/'
		entries acl | cut -f2 | sort -u | sed "s/.*/take back the access of the emulators' group to &/"
		entries owner | cut -f1,2 | sed "s/\(.*\)$tab\(.*\)/give \2 back to user \1/"
		entries directory | sed 's/^/remove /'
		{ entries daemon && entries unit; } | cut -f1 | sort -u | sed 's/^/stop /'
		entries kvm | head -n 1 | sed "s|\(.*\)$tab\(.*\)|give /dev/kvm the group \1 and the mode \2 again|"
		entries tun | sed 's|.*|remove /dev/net/tun|'
		entries package | cut -f1 | paste -sd ' ' | sed -n 's/^./remove the packages &/p'
	} | sed 's/^/  * /' >&2
	confirm "Go on?" || fail "Nothing was changed."
fi
if [ "$(id -u)" != 0 ]; then
	command -v sudo >/dev/null || fail 'There is no sudo; run "make uninstall" as root.'
	as_root "$0" "$bin"
fi

kept=$(entries guests | cut -f2 | sort -u)
entries guests | while IFS=$tab read -r prefix data instances; do
	"$bin" remove-guests --data "$data" --instance-dir "$instances" --host-prefix "$prefix" >&2 </dev/null
done || fail "The rest was not undone."

# Other VMs need libvirt, and may need the same access to /dev/kvm and to directories.
if others=$(virsh -q -c qemu:///system list --all --name 2>/dev/null | grep .); then
	fail "libvirt has other virtual machines, so the rest was not undone. Remove them first:" $others
fi
forget guests

entries acl | while IFS=$tab read -r gid file; do "$bin" acl revoke "$gid" "$file"; done
forget acl
entries owner | while IFS=$tab read -r owner dir inode; do
	[ ! -e "$dir/aureole-device.json" ] || (
		cd -P "$dir"
		if [ "$(stat -c %i .)" = "$inode" ]; then
			chown -Rh "$owner" .
		else
			say "$dir is no longer the directory that was given to root, and keeps its owner."
		fi
	)
done
forget owner
entries directory | while read -r dir; do
	rm -rf "$dir"
	rmdir "$(dirname "$dir")" 2>/dev/null || true
done
forget directory
undo_setup || fail 'Not all could be undone; "make uninstall" tries again.'

say "The changes are undone."
printf '%s\n' "$kept" | while read -r data; do
	[ ! -e "$data" ] || say "The data stays in $data; to delete it: ${SUDO_USER:+sudo }rm -r '$data'"
done
