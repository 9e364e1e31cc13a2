// Package login keeps the logins of the console's port. server/auth/DESIGN.md has the reasons.
//
// A login is a protected Secret, and the browser has its ticket. The first ticket is a one-time code. Redeeming the code
// updates the Secret, and yields the token.
//
//   - The cluster stores no ticket. The Secret is encrypted under a keyed hash of the ticket's random part.
//   - Only a holder of the CA's key can make a ticket, so writing a Secret forges no login.
//   - A ticket names one revision of its Secret. So any later write ends it, and so does a restore.
//   - Checking a token reads only this server's state, and writes nothing.
//   - A user has a fixed set of Secret names, which bounds its logins without a lock.
//
// Any goroutine may use Logins.
package login
