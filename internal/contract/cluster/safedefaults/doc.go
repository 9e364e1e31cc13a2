// Package safedefaults has the marker which records that a cluster has received the safe defaults: the trash of deleted
// volumes, and the encryption of pod traffic and of replicated volumes.
//
// A new cluster has the marker from the start. An upgraded cluster gets it from server/controllers/upgradedefaults once all
// its machines have been upgraded, because v0.4.0 neither protects the marker nor continues the trial of encryption that it starts.
package safedefaults
