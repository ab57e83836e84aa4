providers:
  files: {class: octodns.provider.yaml.YamlProvider, directory: ., enforce_order: false, escaped_semicolons: true}
  route53: {class: octodns_route53.Route53Provider}
zones:
  octo.test.: {sources: [files], targets: [route53]}
