// Package upgradedefaults gives an upgraded cluster the safe defaults that a new cluster has from the start.
//
// Once all servers and agents have been upgraded, the leader turns the trash on and creates the marker of package safedefaults.
// If the cluster has no setting for encryption, the marker starts a trial of the default (nodenet.TrialAnnotation), and the
// leader stores that setting when every node has passed the trial. The marker also lets package replicatedvolume encrypt volumes.
//
// Invariants:
//
//   - The trash is turned on only while the marker is missing, so an administrator can turn it off for good.
//   - A stored setting is never changed.
//   - The setting is stored only after every affected pair of nodes has shaken hands. With a stored setting, a node that has
//     rebooted sends nothing unencrypted, so a firewall that blocks WireGuard would cut it off.
package upgradedefaults
