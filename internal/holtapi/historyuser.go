package holtapi

import "strings"

const impersonating = " as "

// Impersonation returns the User of a change that sender made while impersonating actingAs, such as "ann as bob". The sender
// comes first, so that it survives when a long text is shortened.
func Impersonation(sender, actingAs string) string { return sender + impersonating + actingAs }

// SplitUser is the inverse of Impersonation. Without impersonation, actingAs is empty.
func SplitUser(user string) (sender, actingAs string) {
	sender, actingAs, _ = strings.Cut(user, impersonating)
	return sender, actingAs
}
