users:
  - name: "root"
    certificate: true
    admin:
      - "*"
issuers:
  - name: "app"
    issuer: "https://login.example.com"
    audience: "kvnode"
    write:
      - "orders:co/{office}/"
    held:
      - "orders:co/{org}/"
    held_with:
      - "photos"
    limits:
      held_bytes: 2GiB
      content_held_bytes: 64GiB
