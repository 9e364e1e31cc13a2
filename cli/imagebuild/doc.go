// Package imagebuild builds the images of a Compose project with the user's container engine, and pushes them to the cluster. It also
// reads the settings of the images that the project runs. docs/workloads/builds.md is the manual.
//
//   - A pushed image is the one that this Builder has built, even if another deploy shares the engine.
//   - An image is built after those that its Dockerfile uses.
//   - Nothing in the cluster changes before Push.
//
// One goroutine uses a Builder. Any goroutine may use a Reader.
package imagebuild
