package metric

// OperatorSource returns the source of the operator's metrics about a node, or about the region if node is empty. Its
// Account is not a valid account ID, so CloudWatch shows these metrics to nobody.
func OperatorSource(node string) Source {
	s := Source{Account: "operator", Namespace: "AWS/Aureole"}
	if node != "" {
		s.Dimensions = []Dimension{{"Node", node}}
	}
	return s
}

// Equal reports whether two sources are the same.
func (s *Source) Equal(o Source) bool {
	return s.Account == o.Account && s.Namespace == o.Namespace && SameDimensions(s.Dimensions, o.Dimensions)
}
