# The settings of Zensical. prepare.py adds the navigation and the address.
site_name: Aureole
docs_dir: pages
use_directory_urls: false # the program and the alert rules link to docs/problems/KIND.html
theme:
  font: false # so that the site loads nothing from other hosts
  features: [content.code.copy, navigation.tabs, navigation.prune, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
markdown_extensions:
  - tables
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tasklist: {custom_checkbox: true}
