//go:build !amd64

package blob

func updateThree(sums *[3]uint32, p []byte) { updateEach(sums, p) }
