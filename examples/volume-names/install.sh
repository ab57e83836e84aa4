#!/bin/sh
# Makes a guest with udev and systemd show each volume under the names that it has on EC2:
#
#   /dev/sdf and /dev/xvdf                                    if it was attached by either name
#   /dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol…      which the EBS CSI driver looks for
#
# Run it as root in the guest, as user data, or while you build an image. As user data it returns when the volumes of the
# launch have their names, so further commands can follow it.
set -eu
mkdir -p /etc/udev/rules.d /usr/local/sbin

# udev has no network, so a service asks for the name and then lets udev read it from a file.
cat >/etc/udev/rules.d/70-aureole-volumes.rules <<'END'
SUBSYSTEM!="block", GOTO="aureole_end"
KERNEL!="vd*", GOTO="aureole_end"
ACTION=="remove", RUN+="/bin/rm -f /run/aureole-volumes/%k", GOTO="aureole_end"
ENV{ID_SERIAL}!="vol*", GOTO="aureole_end"

ENV{DEVTYPE}=="disk", SYMLINK+="disk/by-id/nvme-Amazon_Elastic_Block_Store_$env{ID_SERIAL}", \
  ENV{SYSTEMD_WANTS}+="aureole-volume@%k.service"
ENV{DEVTYPE}=="partition", SYMLINK+="disk/by-id/nvme-Amazon_Elastic_Block_Store_$env{ID_SERIAL}-part%n"

# An import that fails, as it does before the service has run, skips the rest of its line.
ENV{DEVTYPE}=="disk", IMPORT{file}="/run/aureole-volumes/%k"
ENV{DEVTYPE}=="partition", IMPORT{parent}="VOLUME_*"
ENV{VOLUME_NAME}=="?*", SYMLINK+="$env{VOLUME_NAME}%n"
ENV{VOLUME_OTHER_NAME}=="?*", SYMLINK+="$env{VOLUME_OTHER_NAME}%n"
LABEL="aureole_end"
END

cat >/etc/systemd/system/aureole-volume@.service <<'END'
[Unit]
Description=Find the name that the volume %I was attached by
Wants=network-online.target
After=network-online.target

[Service]
Type=oneshot
ExecStart=/usr/local/sbin/aureole-volume-name %I
END

cat >/usr/local/sbin/aureole-volume-name <<'END'
#!/bin/bash
# aureole-volume-name DISK: asks the metadata service for the name of a disk such as vdb, and tells udev.
set -eu -o pipefail

# imds METHOD PATH HEADER prints the body of a response, or fails.
imds() {
	exec 3<>/dev/tcp/169.254.169.254/80
	printf '%s /latest/%s HTTP/1.0\r\n%s\r\nContent-Length: 0\r\n\r\n' "$1" "$2" "$3" >&3
	response=$(timeout 10 cat <&3)
	[[ $response == HTTP/1.?\ 200* ]] && printf '%s\n' "${response#*$'\r\n\r\n'}"
}

token=$(imds PUT api/token 'X-aws-ec2-metadata-token-ttl-seconds: 60')
metadata() { imds GET "meta-data/$1" "X-aws-ec2-metadata-token: $token"; }

serial=$(<"/sys/block/$1/serial")
name=$(metadata "volumes/vol-${serial#vol}")
name=${name#/dev/}
name=${name%1} # the root disk may be sda1, which is then its first partition
case $name in
sd*) other=xvd${name#sd} ;;
*) other=sd${name#xvd} ;;
esac
# Another volume may have been attached by the other form.
for volume in $(metadata volumes/); do
	[ "$(metadata "volumes/$volume")" != "/dev/$other" ] || other=
done

mkdir -p /run/aureole-volumes
printf 'VOLUME_NAME=%s\n%s' "$name" "${other:+VOLUME_OTHER_NAME=$other$'\n'}" >"/run/aureole-volumes/$1"
udevadm trigger --settle --action=change --parent-match="/sys/block/$1"
END
chmod +x /usr/local/sbin/aureole-volume-name

if [ -d /run/systemd/system ]; then
	udevadm control --reload
	for disk in /sys/block/vd*; do
		[ ! -e "$disk" ] || /usr/local/sbin/aureole-volume-name "${disk##*/}"
	done
fi
