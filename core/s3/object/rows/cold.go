package rows

// FamCold is the key family of the storage tiering rows, which package cold keeps in the index shards.
const FamCold = 'T'

// Placement is the part of a version record that determines its storage tier.
type Placement struct {
	ID      VersionID
	Class   uint8
	InBlobs bool // the object data is too large for rows
	Cold    bool
}

// PlacementOf decodes the beginning of a record. It allocates nothing.
func PlacementOf(data []byte) (Placement, error) {
	var r Version
	w, err := r.openFlags(data)
	if err != nil {
		return Placement{}, err
	}
	// The fields follow the order of Version.Encode. The skipped one is the modification time.
	id, size, _, class := w.id(), w.size(), w.size(), w.Byte()
	return Placement{id, class, size > 0 && !r.Is(FlagMarker|FlagInline|FlagInRecord), r.Is(flagCold)}, w.Err
}
