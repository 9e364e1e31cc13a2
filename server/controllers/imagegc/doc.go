// Package imagegc deletes the ImageManifests that nothing has referred to for an hour. Each server then removes their blobs.
//
// A manifest is in use if a tag points to it, or if its digest occurs in a pod, workload, revision or custom object of its
// namespace. The members of a used index are in use too, and so are the referrers of a used manifest.
//
// The controller first sets unusedSince, and deletes the manifest an hour later, provided that its revision is unchanged.
// A push clears that field before it writes a tag or an index. If the two race, either the deletion fails or the push
// creates the manifest again.
package imagegc
