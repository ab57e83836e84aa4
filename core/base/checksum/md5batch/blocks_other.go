//go:build !amd64

package md5batch

func supported() bool { return false }

func blocks(*[4][lanes]uint32, *[lanes]*byte, int) { panic("md5batch: not supported") }
