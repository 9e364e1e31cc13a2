// Package releasedata holds the files that the binary of each release has written. Tests open them with this build, so
// they show without the repository's history that stored data stays readable.
//
// make release-data writes one archive for a release; e2e/formats is that program. An archive never changes afterwards.
// Its keys belong to clusters that existed only for the recording.
//
//	server/                     the data directory of a killed server: a Raft snapshot, and a log that goes beyond it
//	backup.holt, keys.json      the same state by holt snapshot save, and the output of holt keys export
//	token                       an administrator's bearer token, which does not expire as the certificates do
//	objects.json                all objects that the server served, by the path of their list and their name
//	agent/                      an agent's records of pods, images and addresses, without the files of the layers
//	pods.json, images.json      the agent's pods as the API served them, and its images as its socket listed them
//
// From v0.3.0 on, app/ has the files of a second cluster. It has run the project notes of holt deploy, which has a sized volume.
//
//	server/, agent/             the server's data directory; the agent's disk image, images and the log of a deleted pod
//	project/                    the project's compose.yaml
//	volume.tar                  the volume, from holt volume export
//	volumes.json, objects.json  the volume's record, and the Secrets, which hold the CA
//	changes.json, charts.json   the history of the project's changes and of the node's metrics, as the server served them
//	images.json                 the agent's images, among them the pushed image default/note:1
//	facts.json                  an App
//
// From v0.4.0 on, shop/ has the files of a third cluster. Its project shop has two saved releases, and the sleeping service
// wiki. In the namespace default, the guard has rejected a rollout of the Deployment guarded, and the PVC trashed is deleted.
//
//	server/, agent/volumes/     the server's data directory; the local volumes, each with the file note, and the trash
//	location/                   the backups of the state, the image default/note:1, the PVC shop/data, and a dump of default/dumped
//	project/                    the project's files
//	objects.json, alerts.json   all objects, and the receivers of alerts, as the server served them
package releasedata
