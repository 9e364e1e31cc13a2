// Package neighbortest is a switch for tests of elections in virtual time. It loses and suppresses packets as real
// switches do, and measures each port's rate of ARP.
//
// A Switch belongs to one goroutine in a bubble of testing/synctest. Only tests import this package.
package neighbortest
