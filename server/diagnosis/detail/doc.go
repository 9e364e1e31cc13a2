// Package detail describes one app for the console: its diagnosis, the path of its requests, its pods and its revisions.
//
// An answer comes from one view of this server, so it needs no leader. It quotes only objects that the user may read, and
// names the resources that it leaves out. Requests share no state but a fairness.Gate.
package detail
