// Package transfer has what holt volume and the agents agree on. The command reaches an agent through nodes/proxy.
//
//	GET  /volumes/KIND/NAME/export            a stream: Info, an archive, the end
//	PUT  /volumes/KIND/NAME/import?overwrite= takes an archive; with check=true it only says whether it would
//	POST /volumes/KIND/NAME/send?to=          begins a move: a stream that holds the volume until the command closes it
//	PUT  /volumes/KIND/NAME/receive?bytes=    takes the archive of a move, and answers when it is synced and read back
//	POST /volumes/KIND/NAME/settle            cancels a move whose command is gone, and removes what a transfer has left
//
// NAME is the name of a PersistentVolume or of a record. See agent/volume/transfer/DESIGN.md for the steps, and package
// volumedata for the routes that act on data without a record.
package transfer
