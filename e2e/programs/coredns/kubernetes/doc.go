// Command kubernetes is CoreDNS with the plugins kubernetes and cache, the peer of e2e/bench/dns.
//
// It is apart from the suite's CoreDNS, because client-go would enlarge the stand-in images.
package main
