// Package volumeprotection removes the protection finalizers from terminating claims, volumes and attribute classes that
// are no longer in use.
//
// A claim is in use while a scheduled pod refers to it. A volume is in use while it has a claim. A class is in use while a claim
// or volume names it. A bound claim also gets the condition Unused. A deleted claim that has backups leaves a note for the alerts
// (see package deletedclaim).
//
// The controllers hold no state.
package volumeprotection
