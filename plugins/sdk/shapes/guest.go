//go:build wasip1

package shapes

//go:wasmexport document_shape
func documentShape() int32 { return registered }
