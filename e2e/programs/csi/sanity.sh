#!/bin/sh
# sanity.sh DRIVER CSI-SANITY checks the test driver. Run it in a mount namespace of its own, so that no mount outlives it.
set -eu
work=$(mktemp -d)
"$1" --endpoint "$work/csi.sock" --folder "$work/data" --node node --attach-limit 3 2>"$work/log" &
trap 'kill $!; wait; rm -rf "$work"' EXIT
echo 'tier: gold' >"$work/mutable.yaml"
"$2" --csi.endpoint "$work/csi.sock" --csi.mountdir "$work/target" --csi.stagingdir "$work/staging" --csi.testvolumesize $((32 << 20)) \
	--csi.testnodevolumeattachlimit --csi.testvolumemutableparameters "$work/mutable.yaml" --ginkgo.no-color || { cat "$work/log"; exit 1; }
