"""prepare.py DIRECTORY makes a project for Zensical from the pages, which are written to be read on GitHub."""

import os
import re
import shutil
import sys
from pathlib import Path

import yaml

LINK = re.compile(r"\[([^][]*)\]\(([^):#\s]+)(#[^)]*)?\)")
PAGES = {*Path().glob("*.md"), *Path().glob("docs/**/*.md"), *Path().glob("examples/*/README.md"), Path("packaging/README.md")}
# Lab notes and decision records describe past builds, and would mislead readers who find them by searching.
PAGES -= set(Path().glob("docs/decisions/*.md"))


def target(page, link):
    return Path(os.path.normpath(page.parent / link[2]))


def convert(page):
    def relink(link):
        to = target(page, link)
        if to in PAGES or to.parent == Path("docs/images") or not to.exists():
            return link[0]
        if source := os.environ.get("SOURCE_URL"):
            return f"[{link[1]}]({source.rstrip('/')}/{to}{link[3] or ''})"
        return f"{link[1]} (`{to}` in the source)"

    lines, fenced, indent = [], False, ""
    for line in LINK.sub(relink, page.read_text()).splitlines():
        # Python's Markdown wants four spaces before whatever belongs to an item of a list.
        if not fenced:
            depth = len(line) - len(line.lstrip(" "))
            indent = " " * (4 - depth) if depth in (2, 3) else ""
            if line.startswith("|"):  # and no escape for a bar in the code of a table
                line = re.sub(r"`[^`]*`", lambda code: code[0].replace(r"\|", "|"), line)
        fenced ^= line.lstrip().startswith("```")
        lines.append(indent + line + "\n")
    return "".join(lines)


def navigation():
    """Each section of docs/README.md is a tab, and each subsection a group."""
    index, problems = Path("docs/README.md"), Path("docs/problems/README.md")
    tabs = [{"Home": ["README.md", str(index)]}]
    for line in index.read_text().splitlines():
        pages = [str(to) for link in LINK.finditer(line) if (to := target(index, link)) in PAGES]
        if pages == [str(problems)]:
            pages += [str(target(problems, link)) for link in LINK.finditer(problems.read_text()) if "/" not in link[2]]
        if line.startswith("## "):
            tabs.append({line[3:]: (tab := [])})
            group = tab
        elif line.startswith("### "):
            tab.append({line[4:]: (group := [])})
        elif pages:
            group += pages
    return tabs


def main():
    out = Path(sys.argv[1])
    shutil.copytree("docs/images", out / "pages/docs/images")
    for page in PAGES:
        (out / "pages" / page).parent.mkdir(parents=True, exist_ok=True)
        (out / "pages" / page).write_text(convert(page))
    settings = yaml.safe_load(Path("docs/site/mkdocs.yml").read_text())
    settings.update(nav=navigation(), site_url=os.environ.get("SITE_URL"))
    (out / "mkdocs.yml").write_text(yaml.safe_dump(settings))


main()
