// Package externalip decides whether a server listens on its machine's public address, and whether it tells others about it.
//
// The address is either on one of the machine's interfaces, or behind 1:1 NAT. In the first case the API answers there only
// if the administrator asks for it. Behind NAT, connections arrive at the server's own address, so the API always answers.
package externalip
