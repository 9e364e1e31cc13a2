// Package login keeps the logins of the console's port. See server/auth/DESIGN.md for the reasons.
//
// A login is a protected Secret, and the browser has its ticket. The first ticket is a one-time code. Redeeming the code
// updates the Secret, and yields the token.
//
//   - The cluster stores no ticket. The Secret is encrypted under a keyed hash of the ticket's random part.
//   - Only a holder of the CA's key can create a ticket, so write access to Secrets is not enough to forge a login.
//   - A ticket refers to one revision of its Secret, so any later write invalidates it, and so does a restore.
//   - Checking a token reads only this server's state, and writes nothing.
//   - A user has a fixed set of Secret names, which bounds its logins without a lock.
//
// Any goroutine may use Logins.
package login
