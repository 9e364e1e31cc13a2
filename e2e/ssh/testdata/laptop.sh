#!/bin/sh
# Runs in new namespaces and an empty directory. It starts four machines on one public network, and installs Holt on them.
set -eux
trap 'tail -n 20 ./*.log' EXIT

mount -t tmpfs none /run
ip link set lo up
ip link add switch up type bridge
ip address add 198.51.100.254/24 dev switch
ssh-keygen -q -t ed25519 -N '' -f host
ssh-keygen -q -t ed25519 -N '' -f user
echo "known $(cat host.pub)" >known_hosts
printf '%s\n' "HostKey $PWD/host" "AuthorizedKeysFile $PWD/user.pub" 'StrictModes no' 'PidFile none' >sshd_config

number=0
for name in a b c d; do
	number=$((number + 1))
	ip netns add $name
	ip link add port-$name up master switch type veth peer name eth0 netns $name
	ip -n $name link set lo up
	ip -n $name link set eth0 up
	ip -n $name address add 198.51.100.$number/24 dev eth0
	ip -n $name route add default via 198.51.100.254
	nsenter --net=/run/netns/$name unshare --mount --uts --pid --fork --mount-proc sh "$SCRIPTS/machine.sh" $name &
	printf '%s\n' "Host $name" "HostName 198.51.100.$number" >>config
done
printf '%s\n' 'Host *' 'HostKeyAlias known' 'BatchMode yes' 'IdentityAgent none' 'ConnectionAttempts 60' \
	"IdentityFile $PWD/user" "UserKnownHostsFile $PWD/known_hosts" >>config

mkdir bin holt-linux
printf '#!/bin/sh\nexec %s -F %s/config "$@"\n' "$(command -v ssh)" "$PWD" >bin/ssh
chmod +x bin/ssh
export PATH="$PWD/bin:$PATH" KUBECONFIG="$PWD/kube/config"
cp "$HOLT" holt-linux/holt
(cd holt-linux && sha256sum holt >SHA256SUMS)
tar -c holt-linux | gzip -1 >holt.tar.gz

# Interrupt the command when b has its configuration and its token, but has not joined.
ssh b touch /run/stall
"$HOLT" install --ssh root@a,b,c --yes --user ann --from holt.tar.gz &
installer=$!
set +x
until [ -e stalled ]; do
	kill -0 $installer
	sleep 0.2
done
set -x
kill $installer
if wait $installer; then exit 1; fi
ssh b flock /run/systemd/system true # waits for b's holt install to exit

# In this order, a command that ignored the machines' state would create a second cluster on c.
"$HOLT" install --ssh c,b,root@a --yes --user ann
"$HOLT" install --ssh d,b --yes --user ann

"$HOLT" status | tee status
grep '4/4 ready' status
[ "$(grep 'server: https' kube/config | sort -u | wc -l)" = 3 ]
[ "$(stat -c %a kube/config)" = 600 ]
ssh d test -e /etc/holt/agent.yaml
for name in b c d; do
	[ "$(ssh $name stat -c %a /etc/holt/token)" = 600 ]
	[ -z "$(ssh $name find /var/lib -maxdepth 1 -name '"holt-install.*"')" ]
done
