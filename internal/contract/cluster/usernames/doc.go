// Package usernames has the user names in the certificates of servers, agents and the administrator.
// It also names the Secret with which holt revoke tells the servers to reject a user's certificates.
package usernames
