// Package cloudmetadata knows the addresses of the clouds' metadata services. Such a service hands out the machine's cloud
// credentials and its user data, which often has a join token, to any program on the machine.
package cloudmetadata
