package bucket

// Endpoint is where the requests go.
func (b *Bucket) Endpoint() string { return b.client.EndpointURL().String() }
