package md5batch

import "golang.org/x/sys/cpu"

func supported() bool { return cpu.X86.HasAVX2 }

// blocks hashes n bytes at each address of data. n is a positive multiple of the block size.
//
//go:noescape
func blocks(words *[4][lanes]uint32, data *[lanes]*byte, n int)
