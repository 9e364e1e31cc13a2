// Package servicecidr maintains ServiceCIDR and IPAddress objects.
//
// A deleted ServiceCIDR stays while a Service has an address that no other range covers. Each cluster IP has an
// IPAddress object. The Services are the source of truth: missing, wrong and leftover objects are repaired at once, even
// after a restore. IPAddress objects of users are left alone. The ServiceCIDR of --service-cidr comes back after a deletion.
//
// The controllers hold no state.
package servicecidr
